# OpenShift with frr-k8s: transport, its options and the managed fabric are what the operator's object says
# (network.operator.openshift.io cluster); the cluster-manager writes them into ConfigMap noverlay-operator, which the
# daemons read over their file. OpenShift brings the kinds of OVN-Kubernetes, frr-k8s and the operator.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../base
- ../../crds/noverlay
- dns.yaml
- scc.yaml
patches:
- path: cluster-manager.yaml
- path: node-agent.yaml
# DNS is not in kube-system.
- path: no-kube-dns.yaml
configMapGenerator:
- name: noverlay-config
  namespace: noverlay-system
  behavior: replace
  files: [noverlay.conf]
