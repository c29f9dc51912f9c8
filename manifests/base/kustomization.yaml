apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
labels:
- pairs:
    app.kubernetes.io/part-of: noverlay
resources:
- namespace.yaml
- rbac.yaml
- gateway-annotations.yaml
- cluster-manager.yaml
- node-agent.yaml
# The ConfigMap name includes a hash of the content, so a change restarts the daemons.
configMapGenerator:
- name: noverlay-config
  namespace: noverlay-system
  files: [noverlay.conf]
