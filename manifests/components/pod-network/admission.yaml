# RBAC would let a node-agent change the labels, addresses and readiness of every pod, so this policy is not optional.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: noverlay-pods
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
      resources: [pods/status]
      scope: "*"
  matchConditions:
  - name: node-agent
    expression: "request.userInfo.username == 'system:serviceaccount:noverlay-system:node-agent'"
  variables:
  # Since Kubernetes 1.30, every token that a kubelet mounts names its node. A token that an administrator creates names none.
  - name: nodes
    expression: "request.userInfo.?extra[?'authentication.kubernetes.io/node-name'].orValue([])"
  - name: before
    expression: "oldObject.metadata.?annotations.orValue({})"
  - name: after
    expression: "object.metadata.?annotations.orValue({})"
  # Other annotations that the request adds, changes or removes.
  - name: denied
    expression: >-
      (variables.after.filter(key, !(key in variables.before) || variables.before[key] != variables.after[key])
      + variables.before.filter(key, !(key in variables.after))).filter(key, key != 'k8s.ovn.org/pod-networks')
  validations:
  - expression: "variables.nodes.all(node, node == oldObject.spec.?nodeName.orValue(''))"
    messageExpression: >-
      'the node-agent on node ' + variables.nodes[0] + ' may not change pod ' + request.namespace + '/' + request.name
      + '; it may change only the pods of its own node'
    reason: Forbidden
  # The API server itself ignores changes to the spec and owners in a status update.
  - expression: >-
      object.metadata.?labels.orValue({}) == oldObject.metadata.?labels.orValue({})
      && object.metadata.?finalizers.orValue([]) == oldObject.metadata.?finalizers.orValue([])
    messageExpression: >-
      'a node-agent may not change the labels or finalizers of pod ' + request.namespace + '/' + request.name
    reason: Forbidden
  - expression: size(variables.denied) == 0
    messageExpression: >-
      'a node-agent may not change annotation ' + variables.denied[0] + ' of pod ' + request.namespace + '/' + request.name
      + '; it may change only k8s.ovn.org/pod-networks'
    reason: Forbidden
  - expression: >-
      dyn(object.status).all(key, key == 'conditions' || (key in dyn(oldObject.status) && dyn(oldObject.status)[key] == dyn(object.status)[key]))
      && dyn(oldObject.status).all(key, key == 'conditions' || key in dyn(object.status))
      && object.status.?conditions.orValue([]).filter(c, c.type != 'noverlay.io/Attached')
      == oldObject.status.?conditions.orValue([]).filter(c, c.type != 'noverlay.io/Attached')
    messageExpression: >-
      'a node-agent may not change the status of pod ' + request.namespace + '/' + request.name
      + ', except for the condition noverlay.io/Attached'
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: noverlay-pods
spec:
  policyName: noverlay-pods
  validationActions: [Deny]
---
# A node must not take over the address of another node's pod.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: noverlay-layer2-ports
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [noverlay.io]
      apiVersions: ["*"]
      operations: [CREATE, DELETE]
      resources: [layer2ports]
      scope: "*"
  matchConditions:
  - name: node-agent
    expression: "request.userInfo.username == 'system:serviceaccount:noverlay-system:node-agent'"
  validations:
  - expression: >-
      request.userInfo.?extra[?'authentication.kubernetes.io/node-name'].orValue([])
      .all(node, node == (object == null ? oldObject : object).spec.node)
    message: "a node-agent may create and delete only the Layer2Ports of its own node"
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: noverlay-layer2-ports
spec:
  policyName: noverlay-layer2-ports
  validationActions: [Deny]
---
# An invalid selector selects nothing, so the pods would leave with their node's address.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: noverlay-egress-selector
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
      resources: [egressips]
      scope: "*"
  validations:
  - expression: >-
      (oldObject != null && object.spec == oldObject.spec) || object.spec.namespaceSelector.?matchExpressions.orValue([])
      .all(e, e.operator in (size(e.?values.orValue([])) > 0 ? ['In', 'NotIn'] : ['Exists', 'DoesNotExist']))
    message: "spec.namespaceSelector has an invalid operator; allowed: In or NotIn with values, Exists or DoesNotExist without"
    reason: Invalid
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: noverlay-egress-selector
spec:
  policyName: noverlay-egress-selector
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: noverlay-network-label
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
      resources: [namespaces, namespaces/status]
      scope: "*"
  validations:
  - expression: >-
      ('k8s.ovn.org/primary-user-defined-network' in object.metadata.?labels.orValue({}))
      == ('k8s.ovn.org/primary-user-defined-network' in oldObject.metadata.?labels.orValue({}))
    message: >-
      set the label k8s.ovn.org/primary-user-defined-network only when you create a namespace; running pods keep their network,
      and new pods start only if the namespace has both the label and a primary network, or neither
    reason: Forbidden
---
# It only warns, because scripts may label a namespace after they create it.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: noverlay-network-label
spec:
  policyName: noverlay-network-label
  validationActions: [Warn]
