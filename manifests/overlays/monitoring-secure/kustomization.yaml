# Use instead of the monitoring overlay if noverlay.conf sets [metrics] secure = true.
# Adds a token for Prometheus, and lets the daemons verify it.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
labels:
- pairs:
    app.kubernetes.io/part-of: noverlay
resources:
- ../monitoring
- rights.yaml
patches:
- path: https.yaml
  target: {kind: PodMonitor}
