# A complete pod network for a new cluster: the overlay standalone, plus Open vSwitch, OVN, FRR and the CNI plugin.
# The subnets are in noverlay.conf. See README.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
labels:
- pairs:
    app.kubernetes.io/part-of: noverlay
# Imported images have the same names in every release, so this label makes an upgrade replace all pods.
- pairs:
    app.kubernetes.io/version: 0.4.0
  includeTemplates: true
resources:
- ../standalone
- openvswitch.yaml
- ovn.yaml
- frr.yaml
- kubeadm-config.yaml
- admission
components:
- ../../components/pod-network
patches:
- path: node-agent.yaml
- path: frr-agent.yaml
# Last, so that its init container runs first.
- path: api-server.yaml
  target: {group: apps, name: cluster-manager|node-agent|frr-agent|openvswitch}
- path: api-client.yaml
  target: {group: apps, name: cluster-manager|node-agent|frr-agent|openvswitch}
# With the default of one second, the kubelet would restart the daemons of a node that is only busy.
- patch: |
    - {op: add, path: /spec/template/spec/containers/0/livenessProbe/timeoutSeconds, value: 10}
  target: {group: apps, name: cluster-manager|node-agent|frr-agent}
# SELinux denies host paths to ordinary containers.
- patch: |
    - {op: add, path: /spec/template/spec/securityContext/seLinuxOptions, value: {type: spc_t}}
  target: {group: apps}
configMapGenerator:
- name: noverlay-config
  namespace: noverlay-system
  behavior: replace
  files: [noverlay.conf]
