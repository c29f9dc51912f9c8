# Runs one cluster-manager. On a single node, a second replica would wait for the host port and block every rollout.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- path: one-manager.yaml
