# Prometheus finds its targets by listing pods, which that of kube-prometheus and OpenShift may do only where a Role allows it.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: noverlay-discovery
  namespace: noverlay-system
rules:
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: noverlay-discovery
  namespace: noverlay-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: noverlay-discovery
subjects:
- kind: ServiceAccount
  name: prometheus-k8s
  namespace: monitoring
- kind: ServiceAccount
  name: prometheus-k8s
  namespace: openshift-monitoring
