# A cluster of one node has room for one replica, which may be evicted.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: cluster-manager
  namespace: noverlay-system
spec:
  replicas: 1
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: cluster-manager
  namespace: noverlay-system
$patch: delete
