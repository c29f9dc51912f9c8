# For [kubernetes] use-kubeadm-subnets.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: noverlay-kubeadm-config
  namespace: kube-system
rules:
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [kubeadm-config]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: noverlay-kubeadm-config
  namespace: kube-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: noverlay-kubeadm-config
subjects:
- {kind: ServiceAccount, name: cluster-manager, namespace: noverlay-system}
- {kind: ServiceAccount, name: node-agent, namespace: noverlay-system}
- {kind: ServiceAccount, name: noverlay-view, namespace: noverlay-system}
