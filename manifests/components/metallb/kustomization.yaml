# Installs MetalLB 0.16.1, whose speakers then use noverlay's FRR. Kustomize needs Git to download it.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- https://github.com/metallb/metallb//config/frr-k8s-external?ref=791dfcc63ced7a6b3e869131eae75e645150fff0
