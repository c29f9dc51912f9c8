# exit status 0
# standard input, document 1: converted spec.advertisements to a list of PodNetwork and EgressIP
# standard input, document 1: moved spec.networkSelector to a ClusterUserDefinedNetworks entry of spec.networkSelectors
# standard input, document 1: cleared spec.nodeSelector: pod networks must be advertised from all nodes
apiVersion: k8s.ovn.org/v1
kind: RouteAdvertisements
metadata:
  name: default
spec:
  advertisements:
  - PodNetwork
  frrConfigurationSelector:
    matchLabels:
      routeAdvertisements: vpn-blue-red
  networkSelectors:
  - clusterUserDefinedNetworkSelector:
      networkSelector:
        matchExpressions:
        - key: k8s.ovn.org/metadata.name
          operator: In
          values:
          - blue
          - red
    networkSelectionType: ClusterUserDefinedNetworks
  nodeSelector: {}
  targetVRF: auto
