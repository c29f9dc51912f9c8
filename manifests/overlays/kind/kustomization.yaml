# Adopt mode, for a kind cluster created by OVN-Kubernetes' contrib/kind.sh with frr-k8s.
# Uses locally loaded images and enables no-overlay immediately. It has never run on kind: see docs/concepts.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../with-ovn-kubernetes
patches:
- path: local-images.yaml
components:
- ../../components/single-node
configMapGenerator:
- name: noverlay-config
  namespace: noverlay-system
  behavior: replace
  files: [noverlay.conf]
images:
- {name: noverlay/cluster-manager, newTag: dev}
- {name: noverlay/node-agent, newTag: dev}
