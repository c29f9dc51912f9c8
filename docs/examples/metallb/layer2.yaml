apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {name: segment, namespace: metallb-system}
spec:
  # Unused addresses of the nodes' subnet.
  addresses: [172.30.0.200-172.30.0.219]
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: {name: segment, namespace: metallb-system}
spec:
  ipAddressPools: [segment]
  # The interface with the node's address: br-ex with the overlay cni.
  interfaces: [eth0]
