# OpenShift admits a pod by the SecurityContextConstraints that its account may use. Not tried on OpenShift itself.
# The host's network and a port of it.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: noverlay-cluster-manager-scc
  namespace: noverlay-system
rules:
- apiGroups: [security.openshift.io]
  resources: [securitycontextconstraints]
  resourceNames: [hostnetwork-v2]
  verbs: [use]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: noverlay-cluster-manager-scc
  namespace: noverlay-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: noverlay-cluster-manager-scc
subjects:
- kind: ServiceAccount
  name: cluster-manager
  namespace: noverlay-system
---
# No other built-in one allows hostPath, NET_ADMIN and user 0 together. The container itself is not privileged.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: noverlay-node-agent-scc
  namespace: noverlay-system
rules:
- apiGroups: [security.openshift.io]
  resources: [securitycontextconstraints]
  resourceNames: [privileged]
  verbs: [use]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: noverlay-node-agent-scc
  namespace: noverlay-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: noverlay-node-agent-scc
subjects:
- kind: ServiceAccount
  name: node-agent
  namespace: noverlay-system
