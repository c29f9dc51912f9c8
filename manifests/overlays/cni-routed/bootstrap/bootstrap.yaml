# An example of /etc/noverlay/bootstrap.yaml: a node with the address 198.18.0.12 on lo, and two unnumbered links.
# The cluster's FRRConfigurations must use the same AS number, password and session settings.
apiVersion: frrk8s.metallb.io/v1beta1
kind: FRRConfiguration
metadata: {name: uplinks}
spec:
  bgp:
    bfdProfiles:
    - {name: leaf, receiveInterval: 150, transmitInterval: 150}
    routers:
    - asn: 64512
      id: 198.18.0.12
      prefixes: [198.18.0.12/32]
      neighbors:
      - interface: eth0
        dynamicASN: external
        password: CHANGE-ME
        bfdProfile: leaf
        connectTime: 2s
        enableGracefulRestart: true
        toAdvertise: {allowed: {mode: all}}
        toReceive: {allowed: {mode: all}}
      - interface: eth1
        dynamicASN: external
        password: CHANGE-ME
        bfdProfile: leaf
        connectTime: 2s
        enableGracefulRestart: true
        toAdvertise: {allowed: {mode: all}}
        toReceive: {allowed: {mode: all}}
  # Avoids route refresh requests, after which a router with FRR 8.4 may not resend its default route.
  raw:
    rawConfig: |
      router bgp 64512
       address-family ipv4 unicast
        neighbor eth0 soft-reconfiguration inbound
        neighbor eth1 soft-reconfiguration inbound
       exit-address-family
      exit
