# Only what was loaded: no registry has these tags.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: cluster-manager
  namespace: noverlay-system
spec:
  template:
    spec:
      containers:
      - name: cluster-manager
        imagePullPolicy: Never
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: node-agent
  namespace: noverlay-system
spec:
  template:
    spec:
      containers:
      - name: node-agent
        imagePullPolicy: Never
