# ValidatingAdmissionPolicies for what RBAC cannot say. Name it beside an overlay, in a kustomization of your own:
#   resources: [../noverlay/manifests/overlays/standalone]
#   components: [../noverlay/manifests/components/admission]
# docs/install.md, "Admission", says what it asks of others who write these objects. Kubernetes 1.32 or newer: an account's
# token has to name the node it is used on.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- agents.yaml
- routing.yaml
