# Build mode, for a cluster without OVN-Kubernetes and frr-k8s. Adds all CRDs and frr-agent.
# Each node needs Open vSwitch, OVN, FRR and a CNI plugin: see docs/install.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../base
- ../../base/generated-password
- ../../crds
- namespaces.yaml
- frr-agent.yaml
patches:
- path: node-agent.yaml
configMapGenerator:
- name: noverlay-config
  namespace: noverlay-system
  behavior: replace
  files: [noverlay.conf]
