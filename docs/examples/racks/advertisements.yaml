apiVersion: k8s.ovn.org/v1
kind: RouteAdvertisements
metadata:
  name: racks
spec:
  advertisements: [PodNetwork]
  networkSelectors:
  - networkSelectionType: DefaultNetwork
  frrConfigurationSelector:
    matchLabels: {routing: racks}
  nodeSelector: {}
