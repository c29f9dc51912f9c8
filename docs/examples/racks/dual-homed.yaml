apiVersion: frrk8s.metallb.io/v1beta1
kind: FRRConfiguration
metadata:
  name: dual-homed
  namespace: frr-k8s-system
  labels: {routing: racks}
  annotations:
    noverlay.io/advertise-node-address: "true"
spec:
  bgp:
    bfdProfiles:
    - {name: leaf, receiveInterval: 150, transmitInterval: 150}
    routers:
    - asn: 64512
      neighbors:
      - interface: eth0
        dynamicASN: external
        passwordSecret: {name: leaves}
        bfdProfile: leaf
        connectTime: 2s
        enableGracefulRestart: true
        toReceive: {allowed: {mode: all}}
      - interface: eth1
        dynamicASN: external
        passwordSecret: {name: leaves}
        bfdProfile: leaf
        connectTime: 2s
        enableGracefulRestart: true
        toReceive: {allowed: {mode: all}}
  # Needed for ECMP only if the two leaves have different AS numbers.
  raw:
    rawConfig: |
      router bgp 64512
       bgp bestpath as-path multipath-relax
      exit
