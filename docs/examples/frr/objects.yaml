# Two objects for node n1: one from the administrator and one from MetalLB.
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
      - address: 172.30.0.2
        asn: 64512
        holdTime: 9s
        keepaliveTime: 3s
        passwordSecret: {name: peering}
        bfdProfile: fast
        toAdvertise: {allowed: {prefixes: [10.128.1.0/24]}}
        toReceive: {allowed: {prefixes: [{prefix: 10.128.0.0/16, ge: 24, le: 24}]}}
---
apiVersion: frrk8s.metallb.io/v1beta1
kind: FRRConfiguration
metadata: {name: metallb-n1, namespace: frr-k8s-system}
spec:
  nodeSelector: {matchLabels: {kubernetes.io/hostname: n1}}
  bgp:
    routers:
    - asn: 64512
      prefixes: [192.0.2.1/32]
      neighbors:
      - address: 172.30.0.2
        asn: 64512
        holdTime: 9s
        keepaliveTime: 3s
        passwordSecret: {name: peering}
        toAdvertise:
          allowed: {prefixes: [192.0.2.1/32]}
          withCommunity: [{community: '64512:100', prefixes: [192.0.2.1/32]}]
---
apiVersion: v1
kind: Node
metadata: {name: n1, labels: {kubernetes.io/hostname: n1}}
status: {addresses: [{type: InternalIP, address: 172.30.0.1}]}
