apiVersion: frrk8s.metallb.io/v1beta1
kind: FRRConfiguration
metadata:
  name: rack-1
  namespace: frr-k8s-system
  labels: {routing: racks}
spec:
  nodeSelector:
    matchLabels: {rack: "1"}
  bgp:
    bfdProfiles:
    - {name: leaf, receiveInterval: 150, transmitInterval: 150}
    routers:
    - asn: 64512
      neighbors:
      # For dual stack, add a second neighbor with the leaf's IPv6 address.
      - address: 172.30.1.254
        asn: 65001
        passwordSecret: {name: leaves}
        bfdProfile: leaf
        connectTime: 2s
        enableGracefulRestart: true
---
apiVersion: frrk8s.metallb.io/v1beta1
kind: FRRConfiguration
metadata:
  name: rack-2
  namespace: frr-k8s-system
  labels: {routing: racks}
spec:
  nodeSelector:
    matchLabels: {rack: "2"}
  bgp:
    bfdProfiles:
    - {name: leaf, receiveInterval: 150, transmitInterval: 150}
    routers:
    - asn: 64512
      neighbors:
      - address: 172.30.2.254
        asn: 65002
        passwordSecret: {name: leaves}
        bfdProfile: leaf
        connectTime: 2s
        enableGracefulRestart: true
