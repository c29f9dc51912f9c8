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
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [k8s.ovn.org]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      resources: [routeadvertisements]
      scope: "*"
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
# Opening a user-defined network to external hosts needs the same verb as advertising it. Closing it does not.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: noverlay-external-access
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [k8s.ovn.org]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      resources: [clusteruserdefinednetworks]
      scope: "*"
  variables:
  - name: value
    expression: "object.metadata.?annotations[?'noverlay.io/external-access'].orValue('disabled')"
  - name: unchanged
    expression: >-
      oldObject != null && variables.value == oldObject.metadata.?annotations[?'noverlay.io/external-access'].orValue('disabled')
  validations:
  - expression: "variables.unchanged || variables.value in ['enabled', 'disabled']"
    message: "annotation noverlay.io/external-access has an invalid value; allowed: enabled, disabled"
    reason: Invalid
  - expression: >-
      variables.unchanged || variables.value != 'enabled' ||
      authorizer.group('k8s.ovn.org').resource('routeadvertisements').check('advertise').allowed()
    messageExpression: "request.userInfo.username + ' may not open networks to external hosts; grant the verb advertise on routeadvertisements'"
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: noverlay-external-access
spec:
  policyName: noverlay-external-access
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: noverlay-raw
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [frrk8s.metallb.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      resources: [frrconfigurations]
      scope: "*"
  matchConditions:
  - name: lacks-verb-raw
    expression: "!authorizer.group('frrk8s.metallb.io').resource('frrconfigurations').namespace(object.metadata.namespace).check('raw').allowed()"
  variables:
  - name: raw
    expression: "has(object.spec) && has(object.spec.raw) && has(object.spec.raw.rawConfig) ? object.spec.raw.rawConfig : ''"
  - name: routers
    expression: "object.?spec.?bgp.?routers.orValue([])"
  # The text of every field of spec.bgp that reaches frr.conf. frr-k8s does not escape it, so a line break starts a new command.
  - name: texts
    expression: >-
      {
      'bfdProfiles.name': object.?spec.?bgp.?bfdProfiles.orValue([]).map(p, p.?name.orValue('')).join(),
      'routers.id': variables.routers.map(r, r.?id.orValue('')).join(),
      'routers.vrf': variables.routers.map(r, r.?vrf.orValue('')).join(),
      'routers.prefixes': variables.routers.map(r, r.?prefixes.orValue([]).join()).join(),
      'routers.imports.vrf': variables.routers.map(r, r.?imports.orValue([]).map(i, i.?vrf.orValue('')).join()).join(),
      'routers.evpn.advertiseVNIs': variables.routers.map(r, r.?evpn.?advertiseVNIs.orValue('')).join(),
      'routers.evpn.l2vnis': variables.routers.map(r, r.?evpn.?l2vnis.orValue([]).map(v,
      v.?rd.orValue('') + v.?importRTs.orValue([]).join() + v.?exportRTs.orValue([]).join()).join()).join(),
      'routers.evpn.l3vni': variables.routers.map(r,
      r.?evpn.?l3vni.?rd.orValue('') + r.?evpn.?l3vni.?importRTs.orValue([]).join() + r.?evpn.?l3vni.?exportRTs.orValue([]).join()).join(),
      'routers.neighbors.address': variables.routers.map(r, r.?neighbors.orValue([]).map(n, n.?address.orValue('')).join()).join(),
      'routers.neighbors.bfdProfile': variables.routers.map(r, r.?neighbors.orValue([]).map(n, n.?bfdProfile.orValue('')).join()).join(),
      'routers.neighbors.interface': variables.routers.map(r, r.?neighbors.orValue([]).map(n, n.?interface.orValue('')).join()).join(),
      'routers.neighbors.password': variables.routers.map(r, r.?neighbors.orValue([]).map(n, n.?password.orValue('')).join()).join(),
      'routers.neighbors.sourceaddress': variables.routers.map(r, r.?neighbors.orValue([]).map(n, n.?sourceaddress.orValue('')).join()).join(),
      'routers.neighbors.toAdvertise.allowed': variables.routers.map(r, r.?neighbors.orValue([]).map(n,
      n.?toAdvertise.?allowed.?prefixes.orValue([]).join()).join()).join(),
      'routers.neighbors.toAdvertise.nextHop': variables.routers.map(r, r.?neighbors.orValue([]).map(n,
      n.?toAdvertise.?nextHop.?ipv4.orValue('') + n.?toAdvertise.?nextHop.?ipv6.orValue('')).join()).join(),
      'routers.neighbors.toAdvertise.withCommunity': variables.routers.map(r, r.?neighbors.orValue([]).map(n,
      n.?toAdvertise.?withCommunity.orValue([]).map(c, c.?community.orValue('') + c.?prefixes.orValue([]).join()).join()).join()).join(),
      'routers.neighbors.toAdvertise.withLocalPref': variables.routers.map(r, r.?neighbors.orValue([]).map(n,
      n.?toAdvertise.?withLocalPref.orValue([]).map(l, l.?prefixes.orValue([]).join()).join()).join()).join(),
      'routers.neighbors.toReceive.allowed': variables.routers.map(r, r.?neighbors.orValue([]).map(n,
      n.?toReceive.?allowed.?prefixes.orValue([]).map(p, p.?prefix.orValue('')).join()).join()).join()
      }
  - name: withControlCharacters
    expression: >-
      variables.texts.filter(field, variables.texts[field].matches(r'[\p{Cc}\p{Zl}\p{Zp}]'))
  validations:
  # What is there already may stay: whoever changes something else need not be who wrote it.
  - expression: >-
      variables.raw == '' || (oldObject != null && has(oldObject.spec) && has(oldObject.spec.raw) && object.spec.raw == oldObject.spec.raw &&
      has(object.spec.nodeSelector) == has(oldObject.spec.nodeSelector) &&
      (!has(object.spec.nodeSelector) || object.spec.nodeSelector == oldObject.spec.nodeSelector))
    messageExpression: >-
      request.userInfo.username + ' may not write spec.raw.rawConfig; grant the verb raw on frrconfigurations in namespace ' + object.metadata.namespace
    reason: Forbidden
  - expression: >-
      (oldObject != null && object.?spec == oldObject.?spec) || size(variables.withControlCharacters) == 0
    messageExpression: >-
      'spec.bgp.' + variables.withControlCharacters[0] + ' contains a control character, which can add commands to frr.conf; only printable characters are allowed'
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
---
# These annotations advertise a UserDefinedNetwork, so the permission to create or edit a namespace is not enough.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: noverlay-tenant-routing
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [""]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      resources: [namespaces, namespaces/status, namespaces/finalize]
      scope: "*"
  validations:
  - expression: >-
      ['noverlay.io/advertised-subnets', 'noverlay.io/no-overlay'].all(key,
      object.metadata.?annotations[?key].orValue('') == (oldObject == null ? '' : oldObject.metadata.?annotations[?key].orValue(''))) ||
      authorizer.group('k8s.ovn.org').resource('routeadvertisements').check('advertise').allowed()
    messageExpression: "request.userInfo.username + ' may not change the routing of a namespace; grant the verb advertise on routeadvertisements'"
    reason: Forbidden
  - expression: >-
      object.metadata.?labels[?'noverlay.io/bgp-speaker'].orValue('') != 'true' ||
      (oldObject != null && oldObject.metadata.?labels[?'noverlay.io/bgp-speaker'].orValue('') == 'true') ||
      authorizer.group('k8s.ovn.org').resource('routeadvertisements').check('advertise').allowed()
    messageExpression: "request.userInfo.username + ' may not set the label noverlay.io/bgp-speaker; grant the verb advertise on routeadvertisements'"
    reason: Forbidden
  - expression: >-
      (oldObject != null && object.metadata.?annotations == oldObject.metadata.?annotations) ||
      object.metadata.?annotations[?'noverlay.io/advertised-subnets'].orValue('::/0').split(',').all(s, isCIDR(s.trim()))
    message: "annotation noverlay.io/advertised-subnets is invalid; allowed: comma-separated CIDRs"
    reason: Invalid
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: noverlay-tenant-routing
spec:
  policyName: noverlay-tenant-routing
  validationActions: [Deny]
