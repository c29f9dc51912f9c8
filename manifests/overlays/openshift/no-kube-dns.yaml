apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: noverlay-node-agent
  namespace: kube-system
$patch: delete
