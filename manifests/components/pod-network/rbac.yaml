apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: noverlay-pod-network
rules:
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list, watch]
# admission.yaml limits this to one annotation and one condition of the pods on the agent's node.
- apiGroups: [""]
  resources: [pods/status]
  verbs: [patch]
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get, list, watch]
- apiGroups: [""]
  resources: [services]
  verbs: [list, watch]
- apiGroups: [k8s.ovn.org]
  resources: [egressips, egressqoses, egressservices]
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch]
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [list, watch]
- apiGroups: [networking.k8s.io]
  resources: [servicecidrs]
  verbs: [get, list, watch]
- apiGroups: [policy.networking.k8s.io]
  resources: [clusternetworkpolicies, adminnetworkpolicies, baselineadminnetworkpolicies]
  verbs: [list, watch]
- apiGroups: [k8s.ovn.org]
  resources: [egressfirewalls]
  verbs: [list, watch]
# admission.yaml limits changes to the ports of the agent's node.
- apiGroups: [noverlay.io]
  resources: [layer2ports]
  verbs: [list, watch, create, delete]
# During a migration, a node does not move while these exist.
- apiGroups: [crd.projectcalico.org, projectcalico.org]
  resources: [globalnetworkpolicies, networkpolicies]
  verbs: [list]
- apiGroups: [cilium.io]
  resources: [ciliumclusterwidenetworkpolicies, ciliumnetworkpolicies, ciliumegressgatewaypolicies, ciliumlocalredirectpolicies]
  verbs: [list]
# The ClusterRole noverlay-node-agent already allows events in every namespace.
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: noverlay-pod-network
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: noverlay-pod-network
subjects:
- kind: ServiceAccount
  name: node-agent
  namespace: noverlay-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: noverlay-pod-network-status
rules:
- apiGroups: [policy.networking.k8s.io]
  resources: [clusternetworkpolicies, adminnetworkpolicies, baselineadminnetworkpolicies]
  verbs: [list, watch]
- apiGroups: [k8s.ovn.org]
  resources: [egressfirewalls, egressqoses]
  verbs: [list, watch]
- apiGroups: [policy.networking.k8s.io]
  resources: [clusternetworkpolicies/status, adminnetworkpolicies/status, baselineadminnetworkpolicies/status]
  verbs: [patch]
- apiGroups: [k8s.ovn.org]
  resources: [vteps]
  verbs: [list, watch, patch]
- apiGroups: [k8s.ovn.org]
  resources: [vteps/status]
  verbs: [patch]
# The condition NetworkUnavailable.
- apiGroups: [""]
  resources: [nodes/status]
  verbs: [patch]
# An EgressIP must not take the address of a Service or of the API server.
- apiGroups: [""]
  resources: [services]
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch]
# The status of an EgressIP is not a subresource.
- apiGroups: [k8s.ovn.org]
  resources: [egressfirewalls/status, egressips, egressqoses/status, egressservices/status]
  verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: noverlay-pod-network-status
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: noverlay-pod-network-status
subjects:
- kind: ServiceAccount
  name: cluster-manager
  namespace: noverlay-system
