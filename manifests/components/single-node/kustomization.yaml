# For a cluster with one node for the cluster-manager. A second replica would stay Pending for want of the host port, and count as
# the one unavailable pod that a rollout allows: the running one would never be replaced.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- path: one-manager.yaml
