# All node-agents use one ServiceAccount, so by default they share one flow with 300 queue places.
# Lists of pods get a level of their own, so that they cannot delay pod starts and heartbeats during a rollout.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata:
  name: noverlay-pod-lists
spec:
  type: Limited
  limited:
    nominalConcurrencyShares: 20
    lendablePercent: 50
    limitResponse:
      type: Queue
      queuing: {queues: 1, handSize: 1, queueLengthLimit: 1000}
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: noverlay-pod-lists
spec:
  matchingPrecedence: 2000
  priorityLevelConfiguration: {name: noverlay-pod-lists}
  rules:
  - subjects:
    - kind: ServiceAccount
      serviceAccount: {name: node-agent, namespace: noverlay-system}
    resourceRules:
    - {apiGroups: [""], resources: [pods], verbs: [list], namespaces: ["*"], clusterScope: true}
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata:
  name: noverlay-node-agent
spec:
  type: Limited
  limited:
    nominalConcurrencyShares: 40
    lendablePercent: 50
    limitResponse:
      type: Queue
      queuing: {queues: 64, handSize: 4, queueLengthLimit: 250}
---
# Each tenant's pod starts, the heartbeats and the cluster-wide requests are separate flows.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: noverlay-node-agent
spec:
  matchingPrecedence: 2100
  priorityLevelConfiguration: {name: noverlay-node-agent}
  distinguisherMethod: {type: ByNamespace}
  rules:
  - subjects:
    - kind: ServiceAccount
      serviceAccount: {name: node-agent, namespace: noverlay-system}
    resourceRules:
    - {apiGroups: ["*"], resources: ["*"], verbs: ["*"], namespaces: ["*"], clusterScope: true}
