apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: storage, namespace: default}
spec:
  # host-local does not coordinate nodes. Use Whereabouts or DHCP for pods on several nodes.
  config: |
    {"cniVersion": "1.0.0", "type": "macvlan", "master": "eth0",
     "ipam": {"type": "host-local", "subnet": "198.18.40.0/24"}}
---
apiVersion: v1
kind: Pod
metadata:
  name: two-networks
  namespace: default
  annotations: {k8s.v1.cni.cncf.io/networks: storage}
spec:
  containers:
  - {name: shell, image: busybox, command: [sleep, inf]}
