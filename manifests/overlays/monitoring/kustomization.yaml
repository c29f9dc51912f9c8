# PodMonitors, rules and a Grafana dashboard for Prometheus Operator. Apply it in addition to another overlay.
# docs/monitoring.md also describes plain Prometheus.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
labels:
- pairs:
    app.kubernetes.io/part-of: noverlay
resources:
- discovery.yaml
- podmonitors.yaml
- rules.yaml
configMapGenerator:
- name: noverlay-dashboard
  namespace: noverlay-system
  files: [dashboard.json]
  options:
    # Keep the name stable for Grafana's dashboard sidecar.
    disableNameSuffixHash: true
    labels: {grafana_dashboard: "1"}
