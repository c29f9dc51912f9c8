# An agent writes what is its own node's: RBAC gives each of them these objects of all nodes.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: noverlay-agents
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: ["*"]
      operations: [UPDATE]
      resources: [nodes]
    - apiGroups: [noverlay.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE, DELETE]
      resources: [noderoutes, noderoutes/status]
    - apiGroups: [frrk8s.metallb.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE, DELETE]
      resources: [frrnodestates, frrnodestates/status, bgpsessionstates, bgpsessionstates/status]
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
  # A BGPSessionState is NODE-DIGEST; the others have their node's name.
  - name: session
    expression: "request.resource.resource == 'bgpsessionstates'"
  - name: its
    expression: >-
      variables.session
      ? request.name.startsWith(variables.node + '-') && !request.name.substring(size(variables.node) + 1).contains('-')
      : request.name == variables.node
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
  # Of its Node it writes annotations with the prefixes of OVN-Kubernetes and its own, and nothing that schedules or keeps it.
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
  - expression: >-
      request.resource.resource != 'nodes' ||
      ((!has(object.metadata.annotations) || object.metadata.annotations.all(key,
      key.startsWith('k8s.ovn.org/') || key.startsWith('noverlay.io/')
      || (has(oldObject.metadata.annotations) && key in oldObject.metadata.annotations && oldObject.metadata.annotations[key] == object.metadata.annotations[key])))
      && (!has(oldObject.metadata.annotations) || oldObject.metadata.annotations.all(key,
      key.startsWith('k8s.ovn.org/') || key.startsWith('noverlay.io/')
      || (has(object.metadata.annotations) && key in object.metadata.annotations))))
    messageExpression: "'an agent may change only k8s.ovn.org/ and noverlay.io/ annotations of its Node ' + request.name"
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: noverlay-agents
spec:
  policyName: noverlay-agents
  validationActions: [Deny]
