# RBAC would let a node-agent change the image or labels of every pod, so this policy is not optional.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: noverlay-pods
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: ["*"]
      operations: [UPDATE]
      resources: [pods]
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
  - expression: >-
      object.spec == oldObject.spec
      && object.metadata.?labels.orValue({}) == oldObject.metadata.?labels.orValue({})
      && object.metadata.?finalizers.orValue([]) == oldObject.metadata.?finalizers.orValue([])
      && object.metadata.?ownerReferences.orValue([]) == oldObject.metadata.?ownerReferences.orValue([])
    messageExpression: >-
      'a node-agent may not change the spec, labels, finalizers or owners of pod ' + request.namespace + '/' + request.name
    reason: Forbidden
  - expression: size(variables.denied) == 0
    messageExpression: >-
      'a node-agent may not change annotation ' + variables.denied[0] + ' of pod ' + request.namespace + '/' + request.name
      + '; it may change only k8s.ovn.org/pod-networks'
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: noverlay-pods
spec:
  policyName: noverlay-pods
  validationActions: [Deny]
