# Whoever may get the URL /metrics may scrape: bind this role to other accounts, too.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: noverlay-metrics
rules:
- nonResourceURLs: [/metrics]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: noverlay-metrics
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: noverlay-metrics
subjects:
- kind: ServiceAccount
  name: noverlay-metrics
  namespace: noverlay-system
---
# What Prometheus scrapes with.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: noverlay-metrics
  namespace: noverlay-system
---
apiVersion: v1
kind: Secret
metadata:
  name: noverlay-metrics
  namespace: noverlay-system
  annotations:
    kubernetes.io/service-account.name: noverlay-metrics
type: kubernetes.io/service-account-token
---
# The daemons authenticate and authorize each scrape.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: noverlay-metrics-reviews
rules:
- apiGroups: [authentication.k8s.io]
  resources: [tokenreviews]
  verbs: [create]
- apiGroups: [authorization.k8s.io]
  resources: [subjectaccessreviews]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: noverlay-metrics-reviews
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: noverlay-metrics-reviews
subjects:
- kind: ServiceAccount
  name: cluster-manager
  namespace: noverlay-system
- kind: ServiceAccount
  name: node-agent
  namespace: noverlay-system
- kind: ServiceAccount
  name: frr-agent
  namespace: noverlay-system
