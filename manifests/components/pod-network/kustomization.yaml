# The permissions and the host paths that the node-agent needs for the keys of [pod-network], in build mode.
# The overlay cni includes this component. It does not change noverlay.conf or install the CNI plugin.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- rbac.yaml
- admission.yaml
- flow-control.yaml
patches:
- path: node-agent.yaml
