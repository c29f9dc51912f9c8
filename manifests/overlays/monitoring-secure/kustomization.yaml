# The overlay `monitoring` where the daemons' file has `[metrics] secure = true`: they ask the API server who scrapes them, and Prometheus
# scrapes with a token of its own.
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
