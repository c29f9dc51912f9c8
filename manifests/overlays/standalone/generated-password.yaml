# For [bgp-managed] generate-password. The namespace must be [bgp-managed] frr-namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: noverlay-generated-bgp
  namespace: frr-k8s-system
rules:
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [noverlay-generated-bgp]
  verbs: [get]
# RBAC cannot restrict this request to a name.
- apiGroups: [""]
  resources: [secrets]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: noverlay-generated-bgp
  namespace: frr-k8s-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: noverlay-generated-bgp
subjects:
- kind: ServiceAccount
  name: cluster-manager
  namespace: noverlay-system
