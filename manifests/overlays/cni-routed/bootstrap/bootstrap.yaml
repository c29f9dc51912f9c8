# An example of /etc/noverlay/bootstrap.yaml: a node with the address 198.18.0.12 and two unnumbered links.
# The cluster's FRRConfigurations must use the same AS number and session settings.
apiVersion: frrk8s.metallb.io/v1beta1
kind: FRRConfiguration
metadata: {name: uplinks}
spec:
  bgp:
    bfdProfiles:
    - name: uplink
    routers:
    - asn: 65011
      id: 198.18.0.12
      prefixes: [198.18.0.12/32]
      neighbors:
      - interface: eth1
        dynamicASN: external
        bfdProfile: uplink
        enableGracefulRestart: true
        toAdvertise: {allowed: {mode: all}}
        toReceive: {allowed: {mode: all}}
      - interface: eth2
        dynamicASN: external
        bfdProfile: uplink
        enableGracefulRestart: true
        toAdvertise: {allowed: {mode: all}}
        toReceive: {allowed: {mode: all}}
