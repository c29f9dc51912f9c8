# The list contains every node. Each node skips its own address.
apiVersion: frrk8s.metallb.io/v1beta1
kind: FRRConfiguration
metadata:
  name: receive-all
  namespace: frr-k8s-system
  labels:
    network: default
spec:
  bgp:
    routers:
    - asn: 64512
      neighbors:
      - address: 172.30.0.1
        asn: 64512
        disableMP: true
        toReceive:
          allowed:
            mode: all
      - address: 172.30.0.2
        asn: 64512
        disableMP: true
        toReceive:
          allowed:
            mode: all
      - address: 172.30.0.3
        asn: 64512
        disableMP: true
        toReceive:
          allowed:
            mode: all
---
apiVersion: k8s.ovn.org/v1
kind: RouteAdvertisements
metadata:
  name: default
spec:
  advertisements:
  - PodNetwork
  frrConfigurationSelector:
    matchLabels:
      network: default
  networkSelectors:
  - networkSelectionType: DefaultNetwork
  nodeSelector: {}
