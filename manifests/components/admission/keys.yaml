# A published key receives the pod traffic for its Node. The policy noverlay-agents limits an agent to its own Node.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: noverlay-keys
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
      resources: [nodes, nodes/status]
      scope: "*"
  matchConditions:
  - name: not-the-agent
    expression: "request.userInfo.username != 'system:serviceaccount:noverlay-system:node-agent'"
  variables:
  - name: before
    expression: "oldObject == null ? '' : oldObject.metadata.?annotations[?'noverlay.io/wireguard'].orValue('')"
  - name: after
    expression: "object.metadata.?annotations[?'noverlay.io/wireguard'].orValue('')"
  validations:
  - expression: "variables.after == '' || variables.after == variables.before"
    messageExpression: "'only the node-agent of Node ' + object.metadata.name + ' may set its annotation noverlay.io/wireguard'"
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: noverlay-keys
spec:
  policyName: noverlay-keys
  validationActions: [Deny]
