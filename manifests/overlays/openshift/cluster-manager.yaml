# hostnetwork-v2 assigns a user from the namespace's range and refuses any other.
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
        securityContext:
          runAsUser: null
