# This object loads with warnings: it lists the node itself as a neighbor, and sets a timer to its default.
apiVersion: frrk8s.metallb.io/v1beta1
kind: FRRConfiguration
metadata: {name: fabric, namespace: frr-k8s-system}
spec:
  bgp:
    bfdProfiles:
    - {name: fast, receiveInterval: 100, transmitInterval: 100}
    routers:
    - asn: 64512
      prefixes: [10.128.1.0/24]
      neighbors:
      - {address: 172.30.0.1, asn: 64512}
      - address: 172.30.0.2
        asn: 64512
        holdTime: 180s
        keepaliveTime: 3s
        passwordSecret: {name: peering}
        bfdProfile: fast
        toAdvertise: {allowed: {prefixes: [10.128.1.0/24]}}
        toReceive: {allowed: {prefixes: [{prefix: 10.128.0.0/16, ge: 24, le: 24}]}}
---
apiVersion: v1
kind: Node
metadata: {name: n1, labels: {kubernetes.io/hostname: n1}}
status: {addresses: [{type: InternalIP, address: 172.30.0.1}]}
