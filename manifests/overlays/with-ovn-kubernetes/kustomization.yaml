# Adopt mode, for a cluster that runs OVN-Kubernetes and frr-k8s. Adds only noverlay's own CRD.
# Pod traffic stays on Geneve until you change [default] transport in noverlay.conf.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../base
- ../../base/adopt
- ../../base/generated-password
- ../../crds/noverlay
patches:
- path: node-agent.yaml
- path: no-gateway-annotations.yaml
configMapGenerator:
- name: noverlay-config
  namespace: noverlay-system
  behavior: replace
  files: [noverlay.conf]
