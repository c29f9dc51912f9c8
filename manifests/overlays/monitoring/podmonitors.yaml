# The label `job` is `noverlay-system/DAEMON`, which the rules go by; `node` is the name of the Node.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: cluster-manager
  namespace: noverlay-system
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: cluster-manager
  podMetricsEndpoints:
  - port: metrics
    relabelings:
    - {sourceLabels: [__meta_kubernetes_pod_node_name], targetLabel: node}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: node-agent
  namespace: noverlay-system
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: node-agent
  podMetricsEndpoints:
  - port: metrics
    relabelings:
    - {sourceLabels: [__meta_kubernetes_pod_node_name], targetLabel: node}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: frr-agent
  namespace: noverlay-system
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: frr-agent
  podMetricsEndpoints:
  - port: metrics
    # NoverlayBgpSessionsDown must fire before graceful restart expires.
    interval: 15s
    relabelings:
    - {sourceLabels: [__meta_kubernetes_pod_node_name], targetLabel: node}
