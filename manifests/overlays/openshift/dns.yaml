# OpenShift's DNS Service, which user-defined networks use, is not in kube-system.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: noverlay-node-agent
  namespace: openshift-dns
rules:
- apiGroups: [""]
  resources: [services]
  resourceNames: [dns-default]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: noverlay-node-agent
  namespace: openshift-dns
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: noverlay-node-agent
subjects:
- kind: ServiceAccount
  name: node-agent
  namespace: noverlay-system
