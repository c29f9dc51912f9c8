# Limits each agent to the objects of its own node. The names differ from those of the component, so that you can still add it.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
nameSuffix: -cni
components:
- ../../../components/admission
patches:
- target: {name: noverlay-(advertise|external-access|raw|routing|tenant-routing).*}
  patch: |
    $patch: delete
    kind: each-target
    metadata: {name: each-target}
- target: {kind: ValidatingAdmissionPolicyBinding, name: noverlay-agents.*}
  patch: |
    - {op: replace, path: /spec/policyName, value: noverlay-agents-cni}
- target: {kind: ValidatingAdmissionPolicyBinding, name: noverlay-keys.*}
  patch: |
    - {op: replace, path: /spec/policyName, value: noverlay-keys-cni}
