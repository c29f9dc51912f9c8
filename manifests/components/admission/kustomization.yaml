# ValidatingAdmissionPolicies for restrictions that RBAC cannot express. Add it to your kustomization:
#   resources: [../manifests/overlays/standalone]
#   components: [../manifests/components/admission]
# See docs/reference/security.md. Requires Kubernetes 1.32 or later, whose ServiceAccount tokens identify the node.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- agents.yaml
- keys.yaml
- routing.yaml
