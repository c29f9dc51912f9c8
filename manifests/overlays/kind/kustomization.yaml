# A cluster of kind with OVN-Kubernetes as its own contrib/kind.sh makes it (one zone a node, with frr-k8s), and our images of this
# machine: `docker load` them, `kind load docker-image` them. docs/install.md has the commands.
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
