# Reserves CPU time and memory on each node for a large cluster (docs/scale.md). It applies to cni-routed and cni.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- path: requests.yaml
