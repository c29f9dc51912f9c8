# In build mode, the node-agent writes its Node's k8s.ovn.org/ gateway annotations. The admission component binds this role
# and requires its verb for that. Overlays for adopt mode remove the rule, because OVN-Kubernetes owns the annotations there.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: noverlay-gateway-annotations
rules:
- apiGroups: [""]
  resources: [nodes]
  verbs: [annotate-gateway]
