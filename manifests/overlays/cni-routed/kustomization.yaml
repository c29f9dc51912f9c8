# A complete pod network that leaves the nodes' interfaces alone. See README.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../cni
components:
- ../../components/local-images
patches:
- path: openvswitch.yaml
configMapGenerator:
- name: noverlay-config
  namespace: noverlay-system
  behavior: replace
  files: [noverlay.conf]
