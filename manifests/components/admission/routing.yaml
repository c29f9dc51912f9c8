# Who announces pods of networks to the routers outside, and who writes FRR's own language, decides on the routing of all nodes.
# (To take such an object away needs `delete` and no more: what owns it is waited for by Kubernetes' own controllers.)
# Each needs a custom verb in addition to create and update: `advertise` on routeadvertisements, `raw` on frrconfigurations.
# Whoever has all verbs has these, too.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: noverlay-advertise
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [k8s.ovn.org]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      resources: [routeadvertisements]
  validations:
  - expression: >-
      (oldObject != null && object.spec == oldObject.spec &&
      object.metadata.?annotations[?'noverlay.io/outbound-snat'] == oldObject.metadata.?annotations[?'noverlay.io/outbound-snat']) ||
      authorizer.group('k8s.ovn.org').resource('routeadvertisements').name(object.metadata.name).check('advertise').allowed()
    messageExpression: "request.userInfo.username + ' may not advertise networks; grant the verb advertise on routeadvertisements'"
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: noverlay-advertise
spec:
  policyName: noverlay-advertise
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: noverlay-raw
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [frrk8s.metallb.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      resources: [frrconfigurations]
  variables:
  - name: raw
    expression: "has(object.spec) && has(object.spec.raw) && has(object.spec.raw.rawConfig) ? object.spec.raw.rawConfig : ''"
  validations:
  # What is there already may stay: whoever changes something else need not be who wrote it.
  - expression: >-
      variables.raw == '' || (oldObject != null && has(oldObject.spec) && has(oldObject.spec.raw) && object.spec.raw == oldObject.spec.raw &&
      has(object.spec.nodeSelector) == has(oldObject.spec.nodeSelector) &&
      (!has(object.spec.nodeSelector) || object.spec.nodeSelector == oldObject.spec.nodeSelector)) ||
      authorizer.group('frrk8s.metallb.io').resource('frrconfigurations').namespace(object.metadata.namespace).check('raw').allowed()
    messageExpression: >-
      request.userInfo.username + ' may not write spec.raw.rawConfig; grant the verb raw on frrconfigurations in namespace ' + object.metadata.namespace
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: noverlay-raw
spec:
  policyName: noverlay-raw
  validationActions: [Deny]
---
# The cluster-manager does both: for the managed fabric and for the RouteAdvertisements that are accepted.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: noverlay-routing
rules:
- apiGroups: [k8s.ovn.org]
  resources: [routeadvertisements]
  verbs: [advertise]
- apiGroups: [frrk8s.metallb.io]
  resources: [frrconfigurations]
  verbs: [raw]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: noverlay-routing
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: noverlay-routing
subjects:
- kind: ServiceAccount
  name: cluster-manager
  namespace: noverlay-system
# OVN-Kubernetes' own writes raw text for as long as its route advertisements are on, as before a migration.
- kind: ServiceAccount
  name: ovnkube-cluster-manager
  namespace: ovn-kubernetes
- kind: ServiceAccount
  name: ovn-kubernetes-control-plane
  namespace: openshift-ovn-kubernetes
