# exit status 0
# standard input, document 1: removed metadata.namespace: the object is cluster-scoped
# standard input, document 1: converted spec.encapsulation.mode None to spec.network.transport NoOverlay, with the outboundSNAT Enabled and routing Unmanaged that it implied
# standard input, document 1: set the VRF in the RouteAdvertisements that selects the network: spec.targetVRF default
apiVersion: k8s.ovn.org/v1
kind: ClusterUserDefinedNetwork
metadata:
  name: my-cudn
spec:
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: In
      values:
      - red
      - blue
  network:
    layer3:
      role: Primary
      subnets:
      - cidr: 10.10.0.0/16
        hostSubnet: 24
    noOverlay:
      outboundSNAT: Enabled
      routing: Unmanaged
    topology: Layer3
    transport: NoOverlay
