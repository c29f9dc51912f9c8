apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: noverlay-node-agent
  namespace: kube-system
$patch: delete
