# The change that the test passes to `noverlay plan -f`.
apiVersion: v1
kind: Namespace
metadata:
  name: blue
  labels: {k8s.ovn.org/primary-user-defined-network: "", network: blue}
---
apiVersion: k8s.ovn.org/v1
kind: ClusterUserDefinedNetwork
metadata: {name: blue}
spec:
  namespaceSelector: {matchLabels: {network: blue}}
  network:
    topology: Layer3
    layer3: {role: Primary, subnets: [{cidr: 10.150.0.0/16, hostSubnet: 24}]}
