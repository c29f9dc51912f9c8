# An agent writes what is its own node's: RBAC gives each of them these objects of all nodes.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: noverlay-agents
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [""]
      apiVersions: ["*"]
      operations: [UPDATE]
      resources: [nodes]
      scope: "*"
    - apiGroups: [noverlay.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE, DELETE]
      resources: [noderoutes, noderoutes/status]
      scope: "*"
    - apiGroups: [frrk8s.metallb.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE, DELETE]
      resources: [frrnodestates, frrnodestates/status, bgpsessionstates, bgpsessionstates/status]
      scope: "*"
    - apiGroups: [coordination.k8s.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE, DELETE]
      resources: [leases]
      scope: "*"
  matchConditions:
  - name: agent
    expression: >-
      request.userInfo.username in
      ['system:serviceaccount:noverlay-system:node-agent', 'system:serviceaccount:noverlay-system:frr-agent']
  variables:
  # The node of the pod that the token is bound to; the API server adds it.
  - name: node
    expression: >-
      has(request.userInfo.extra) && 'authentication.kubernetes.io/node-name' in request.userInfo.extra
      ? request.userInfo.extra['authentication.kubernetes.io/node-name'][0] : ''
  # A BGPSessionState is NODE-DIGEST, and a Lease is ACCOUNT-NODE; the others have their node's name.
  - name: session
    expression: "request.resource.resource == 'bgpsessionstates'"
  - name: its
    expression: >-
      variables.session
      ? request.name.startsWith(variables.node + '-') && !request.name.substring(size(variables.node) + 1).contains('-')
      : request.resource.resource == 'leases'
      ? request.name == request.userInfo.username.split(':')[3] + '-' + variables.node
      : request.name == variables.node
  - name: before
    expression: "oldObject.metadata.?annotations.orValue({})"
  - name: after
    expression: "object.metadata.?annotations.orValue({})"
  # Annotations that the request adds, changes or removes.
  - name: changed
    expression: >-
      variables.after.filter(key, !(key in variables.before) || variables.before[key] != variables.after[key])
      + variables.before.filter(key, !(key in variables.after))
  # In build mode, the node-agent publishes its node's gateway. In adopt mode, these annotations belong to OVN-Kubernetes.
  - name: gateway
    expression: >-
      ['k8s.ovn.org/host-cidrs', 'k8s.ovn.org/l3-gateway-config', 'k8s.ovn.org/node-chassis-id',
      'k8s.ovn.org/node-encap-ips', 'k8s.ovn.org/node-primary-ifaddr']
  - name: administrators
    expression: "['noverlay.io/drain', 'noverlay.io/release-withdrawals', 'noverlay.io/rotate-wireguard-keys', 'noverlay.io/takeover', 'noverlay.io/uninstall']"
  - name: changedGateway
    expression: "variables.changed.filter(key, key in variables.gateway)"
  - name: denied
    expression: >-
      variables.changed.filter(key, key in variables.administrators || !(key.startsWith('noverlay.io/') || key in variables.gateway))
  validations:
  - expression: variables.node != ''
    messageExpression: "'the token of ' + request.userInfo.username + ' names no node; use a token that is bound to a pod'"
    reason: Forbidden
  - expression: variables.its
    messageExpression: >-
      'an agent on node ' + variables.node + ' may not write ' + request.resource.resource + ' ' + request.name + '; it may write only the objects of its own node'
    reason: Forbidden
  # What others go by: the label, and the node in the report.
  - expression: >-
      !variables.session || object == null ||
      (has(object.metadata.labels) && 'frrk8s.metallb.io/node' in object.metadata.labels
      && object.metadata.labels['frrk8s.metallb.io/node'] == variables.node
      && (!has(object.status) || !has(object.status.node) || object.status.node == '' || object.status.node == variables.node))
    messageExpression: >-
      'an agent on node ' + variables.node + ' may not report sessions of another node; set label frrk8s.metallb.io/node and status.node of ' + request.name + ' to its own node'
    reason: Forbidden
  # On its Node, an agent may change only its own annotations.
  - expression: >-
      request.resource.resource != 'nodes' ||
      (object.spec == oldObject.spec
      && has(object.metadata.labels) == has(oldObject.metadata.labels)
      && (!has(object.metadata.labels) || object.metadata.labels == oldObject.metadata.labels)
      && has(object.metadata.finalizers) == has(oldObject.metadata.finalizers)
      && (!has(object.metadata.finalizers) || object.metadata.finalizers == oldObject.metadata.finalizers)
      && has(object.metadata.ownerReferences) == has(oldObject.metadata.ownerReferences)
      && (!has(object.metadata.ownerReferences) || object.metadata.ownerReferences == oldObject.metadata.ownerReferences))
    messageExpression: "'an agent may not change the spec, labels, finalizers or owners of its Node ' + request.name"
    reason: Forbidden
  - expression: request.resource.resource != 'nodes' || size(variables.denied) == 0
    messageExpression: >-
      'an agent may not change annotation ' + variables.denied[0] + ' of its Node ' + request.name
      + '; it may change noverlay.io/ annotations except ' + variables.administrators.join(', ')
      + ', and in build mode ' + variables.gateway.join(', ')
    reason: Forbidden
  - expression: >-
      request.resource.resource != 'nodes' || size(variables.changedGateway) == 0
      || authorizer.group('').resource('nodes').check('annotate-gateway').allowed()
    messageExpression: >-
      'an agent may not change annotation ' + variables.changedGateway[0] + ' of its Node ' + request.name
      + ' in adopt mode; in build mode, the ClusterRole noverlay-gateway-annotations must grant the verb annotate-gateway on nodes'
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: noverlay-agents
spec:
  policyName: noverlay-agents
  validationActions: [Deny]
---
# The role is defined in the base. Overlays for adopt mode remove its rule.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: noverlay-gateway-annotations
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: noverlay-gateway-annotations
subjects:
- kind: ServiceAccount
  name: node-agent
  namespace: noverlay-system
