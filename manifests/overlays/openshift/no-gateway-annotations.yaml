# OVN-Kubernetes owns the Nodes' k8s.ovn.org/ annotations, so the admission component denies them to the node-agent.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: noverlay-gateway-annotations
rules: []
