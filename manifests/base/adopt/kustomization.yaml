# Permissions that only adopt mode needs. The overlays for adopt mode add this directory to the base.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- rbac.yaml
