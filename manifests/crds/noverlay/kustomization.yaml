# Ours alone.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- noverlay.io_noderoutes.yaml
- noverlay.io_layer2ports.yaml
