# The node-agent keeps pod traffic for the port numbers of NodePorts on Geneve.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: noverlay-node-agent-adopt
rules:
- apiGroups: [""]
  resources: [services]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: noverlay-node-agent-adopt
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: noverlay-node-agent-adopt
subjects:
- kind: ServiceAccount
  name: node-agent
  namespace: noverlay-system
