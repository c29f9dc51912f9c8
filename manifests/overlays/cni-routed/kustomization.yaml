# A complete pod network that leaves the nodes' interfaces alone. See README.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../cni
components:
- ../../components/local-images
patches:
- path: openvswitch.yaml
- path: frr-agent.yaml
  target: {group: apps, name: frr-agent}
# These daemons start only when the API server has given them kubeadm's ranges.
- patch: |
    - op: add
      path: /spec/template/spec/containers/0/startupProbe
      value: {httpGet: {path: /healthz, port: metrics}, periodSeconds: 2, timeoutSeconds: 10, failureThreshold: 1000000}
  target: {group: apps, name: cluster-manager|node-agent}
configMapGenerator:
- name: noverlay-config
  namespace: noverlay-system
  behavior: replace
  files: [noverlay.conf]
