# exit status 0
# standard input, document 1: converted spec.advertisements to a list of PodNetwork and EgressIP
# standard input, document 1: added DefaultNetwork to spec.networkSelectors, because the object had no network selector
# standard input, document 1: added the required spec.nodeSelector; an empty selector selects everything
# standard input, document 1: added the required spec.frrConfigurationSelector; an empty selector selects everything
apiVersion: k8s.ovn.org/v1
kind: RouteAdvertisements
metadata:
  name: default
spec:
  advertisements:
  - PodNetwork
  frrConfigurationSelector: {}
  networkSelectors:
  - networkSelectionType: DefaultNetwork
  nodeSelector: {}
  targetVRF: default
