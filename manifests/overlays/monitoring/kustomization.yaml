# What Prometheus Operator and Grafana (its sidecar for dashboards) take up beside any other overlay: PodMonitors, rules, a dashboard.
# docs/monitoring.md says what to do without them.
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
    # The dashboard's sidecar follows the name.
    disableNameSuffixHash: true
    labels: {grafana_dashboard: "1"}
