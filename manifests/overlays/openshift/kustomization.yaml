# Adopt mode on OpenShift with frr-k8s. It has not run on OpenShift: follow docs/install-openshift.md.
# By default, the cluster-manager copies the transport settings from network.operator.openshift.io/cluster into
# the ConfigMap noverlay-operator, which overrides noverlay.conf. See components/openshift-config-file.
# machine-config.yaml reboots the nodes, so it is applied separately.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../base
- ../../base/adopt
- ../../crds/noverlay
- dns.yaml
- scc.yaml
patches:
- path: cluster-manager.yaml
- path: node-agent.yaml
- path: no-gateway-annotations.yaml
# DNS is not in kube-system. One deletion per file: kustomize 5.5 crashes on two.
- path: no-kube-dns.yaml
- path: no-kube-dns-binding.yaml
configMapGenerator:
- name: noverlay-config
  namespace: noverlay-system
  behavior: replace
  files: [noverlay.conf]
