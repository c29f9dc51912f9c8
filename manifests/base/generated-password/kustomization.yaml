# Lets the cluster-manager create the managed fabric's password.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- rbac.yaml
