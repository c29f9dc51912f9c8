# For [bgp-managed] generate-password. The namespace must be [bgp-managed] frr-namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: noverlay-generated-bgp
  namespace: frr-k8s-system
rules:
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [noverlay-generated-bgp]
  verbs: [get]
# RBAC cannot restrict this request to a name, so the policy below does.
- apiGroups: [""]
  resources: [secrets]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: noverlay-generated-bgp
  namespace: frr-k8s-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: noverlay-generated-bgp
subjects:
- kind: ServiceAccount
  name: cluster-manager
  namespace: noverlay-system
---
# Without this policy, the cluster-manager could create a Secret that Kubernetes fills with another ServiceAccount's token.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: noverlay-generated-bgp
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [""]
      apiVersions: ["*"]
      operations: [CREATE]
      resources: [secrets]
      scope: "*"
  matchConditions:
  - name: cluster-manager
    expression: request.userInfo.username == 'system:serviceaccount:noverlay-system:cluster-manager'
  validations:
  - expression: object.metadata.name == 'noverlay-generated-bgp' && object.type == 'kubernetes.io/basic-auth'
    message: the cluster-manager may create only the Secret noverlay-generated-bgp, of type kubernetes.io/basic-auth
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: noverlay-generated-bgp
spec:
  policyName: noverlay-generated-bgp
  validationActions: [Deny]
