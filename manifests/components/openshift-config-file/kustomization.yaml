# For the openshift overlay with [openshift] enable = false, where all settings come from noverlay.conf.
# The cluster-manager then writes no ConfigMap noverlay-operator, so the node-agents must not wait for it.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- path: node-agent.yaml
