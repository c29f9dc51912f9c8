# What each daemon may do. RBAC cannot say more than the resource: a node-agent may patch every Node and NodeRoutes, not
# only its own, and frr-agent (overlays/standalone) may read every Secret of its namespace. Where that is too much, an
# admission policy has to narrow it.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: cluster-manager
  namespace: noverlay-system
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: node-agent
  namespace: noverlay-system
---
# For people and scripts that only look: `noverlay status`, `noverlay plan`.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: noverlay-view
  namespace: noverlay-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: noverlay-cluster-manager
rules:
- apiGroups: [""]
  resources: [nodes]
  verbs: [get, list, watch, patch]
- apiGroups: [""]
  resources: [namespaces]
  verbs: [list, watch]
# Asked for before a network's NetworkAttachmentDefinition goes, and again at intervals while pods hold it.
# Also before a subnet is allocated.
- apiGroups: [""]
  resources: [pods]
  verbs: [list]
- apiGroups: [k8s.ovn.org]
  resources: [clusteruserdefinednetworks, userdefinednetworks]
  verbs: [list, watch, patch]
- apiGroups: [k8s.ovn.org]
  resources: [clusteruserdefinednetworks/status, userdefinednetworks/status]
  verbs: [patch]
# To be named as an owner whose deletion waits for what it owns.
- apiGroups: [k8s.ovn.org]
  resources: [clusteruserdefinednetworks/finalizers, userdefinednetworks/finalizers]
  verbs: [update]
# All but the first only to tell, in events, where they have no effect.
- apiGroups: [k8s.ovn.org]
  resources: [egressips, egressservices, adminpolicybasedexternalroutes, clusternetworkconnects]
  verbs: [list, watch]
- apiGroups: [k8s.ovn.org]
  resources: [routeadvertisements]
  verbs: [list, watch, create, patch, delete]
- apiGroups: [k8s.ovn.org]
  resources: [routeadvertisements/status]
  verbs: [patch]
# Only with [openshift] enable.
- apiGroups: [operator.openshift.io]
  resources: [networks]
  verbs: [list, watch]
- apiGroups: [frrk8s.metallb.io]
  resources: [frrconfigurations]
  verbs: [list, watch, create, patch, delete]
- apiGroups: [k8s.cni.cncf.io]
  resources: [network-attachment-definitions]
  verbs: [list, watch, create, patch, delete]
# For the condition RoutesReady, and to delete the reports of nodes that are gone.
- apiGroups: [noverlay.io]
  resources: [noderoutes]
  verbs: [list, watch, delete]
- apiGroups: [frrk8s.metallb.io]
  resources: [frrnodestates]
  # One is read whether a new route reflector has loaded its configuration.
  verbs: [get, list, delete]
# Whether the fabric's sessions come up, too.
- apiGroups: [frrk8s.metallb.io]
  resources: [bgpsessionstates]
  verbs: [list, watch, delete]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
# Only their metadata are asked for: when one of the kinds above is installed.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: noverlay-cluster-manager
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: noverlay-cluster-manager
subjects:
- kind: ServiceAccount
  name: cluster-manager
  namespace: noverlay-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: noverlay-leader
  namespace: noverlay-system
rules:
# The relay of Node changes.
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [node-changes]
  verbs: [create, patch]
# The leader's Lease, and the node-agents' heartbeats.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, list, watch, create, update]
# What OpenShift's operator object asks for, for the other daemons.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [list, watch, create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: noverlay-leader
  namespace: noverlay-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: noverlay-leader
subjects:
- kind: ServiceAccount
  name: cluster-manager
  namespace: noverlay-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: noverlay-node-agent
rules:
- apiGroups: [""]
  resources: [nodes]
  verbs: [list, watch, patch]
# The default network's applied transport and routing, and the user-defined networks.
- apiGroups: [k8s.cni.cncf.io]
  resources: [network-attachment-definitions]
  verbs: [get, list, watch]
# The fabric guard: the BGP peers that pods may not reach, and the exempt namespaces.
- apiGroups: [frrk8s.metallb.io]
  resources: [frrconfigurations]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [namespaces]
  verbs: [list, watch]
# Where pods of each network are advertised.
- apiGroups: [k8s.ovn.org]
  resources: [routeadvertisements]
  verbs: [list, watch]
# Adopt mode: which user-defined networks are annotated for no-overlay.
- apiGroups: [k8s.ovn.org]
  resources: [clusteruserdefinednetworks]
  verbs: [list, watch]
# Adopt mode without FRR's sockets: a rollback waits until FRR no longer advertises the node's pod subnets.
# Build mode: the fabric guard covers the peers of bootstrap files.
- apiGroups: [frrk8s.metallb.io]
  resources: [frrnodestates]
  verbs: [get, list, watch]
- apiGroups: [noverlay.io]
  resources: [noderoutes]
  verbs: [get, create, patch]
- apiGroups: [noverlay.io]
  resources: [noderoutes/status]
  verbs: [patch]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
# Only their metadata are asked for: when one of the kinds above is installed.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: noverlay-node-agent
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: noverlay-node-agent
subjects:
- kind: ServiceAccount
  name: node-agent
  namespace: noverlay-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: noverlay-node-agent-heartbeat
  namespace: noverlay-system
rules:
# The component admission restricts this to the agent's own Lease.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create, patch]
# In a large cluster, the cluster-manager relays the changes of Nodes through this ConfigMap.
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [node-changes]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: noverlay-node-agent-heartbeat
  namespace: noverlay-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: noverlay-node-agent-heartbeat
subjects:
- kind: ServiceAccount
  name: node-agent
  namespace: noverlay-system
---
# Where the API server is: pods always reach it with their node's address.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: noverlay-node-agent
  namespace: default
rules:
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch]
# The Service through which user-defined networks reach it.
- apiGroups: [""]
  resources: [services]
  resourceNames: [kubernetes]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: noverlay-node-agent
  namespace: default
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: noverlay-node-agent
subjects:
- kind: ServiceAccount
  name: node-agent
  namespace: noverlay-system
---
# The Service through which user-defined networks reach DNS.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: noverlay-node-agent
  namespace: kube-system
rules:
- apiGroups: [""]
  resources: [services]
  resourceNames: [kube-dns]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: noverlay-node-agent
  namespace: kube-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: noverlay-node-agent
subjects:
- kind: ServiceAccount
  name: node-agent
  namespace: noverlay-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: noverlay-view
rules:
- apiGroups: [""]
  resources: [namespaces, nodes]
  verbs: [get, list, watch]
# Only with [openshift] enable.
- apiGroups: [operator.openshift.io]
  resources: [networks]
  verbs: [get]
- apiGroups: [k8s.ovn.org]
  resources: [clusteruserdefinednetworks, egressips, routeadvertisements, userdefinednetworks]
  verbs: [get, list, watch]
- apiGroups: [frrk8s.metallb.io]
  resources: [frrconfigurations, frrnodestates, bgpsessionstates]
  verbs: [get, list, watch]
- apiGroups: [k8s.cni.cncf.io]
  resources: [network-attachment-definitions]
  verbs: [get, list, watch]
- apiGroups: [noverlay.io]
  resources: [noderoutes]
  verbs: [get, list, watch]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get]
# noverlay why and bundle: the nodes and addresses of pods.
- apiGroups: [""]
  resources: [pods]
  verbs: [list]
# noverlay flows: whether nodes have dropped records.
- apiGroups: [""]
  resources: [events]
  verbs: [list]
# noverlay why --port and bundle: what decides a connection.
- apiGroups: [""]
  resources: [services]
  verbs: [list]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list]
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [list]
- apiGroups: [policy.networking.k8s.io]
  resources: [clusternetworkpolicies, adminnetworkpolicies, baselineadminnetworkpolicies]
  verbs: [list]
- apiGroups: [k8s.ovn.org]
  resources: [egressfirewalls, egressqoses, egressservices, vteps]
  verbs: [list]
# noverlay router-config: the addresses that LoadBalancer Services can get.
- apiGroups: [metallb.io]
  resources: [ipaddresspools]
  verbs: [list]
# noverlay check: the policies of Calico and Cilium.
- apiGroups: [crd.projectcalico.org, projectcalico.org]
  resources: [globalnetworkpolicies, networkpolicies]
  verbs: [list]
- apiGroups: [cilium.io]
  resources: [ciliumclusterwidenetworkpolicies, ciliumnetworkpolicies, ciliumegressgatewaypolicies, ciliumlocalredirectpolicies]
  verbs: [list]
# noverlay check --pre and bundle: how OVN-Kubernetes and frr-k8s are configured.
- apiGroups: [apps]
  resources: [daemonsets, deployments]
  verbs: [list]
- apiGroups: [admissionregistration.k8s.io]
  resources: [validatingwebhookconfigurations]
  verbs: [list]
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [frr-startup, frr-k8s-frr-startup, metallb-frr-k8s-frr-startup]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: noverlay-view
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: noverlay-view
subjects:
- kind: ServiceAccount
  name: noverlay-view
  namespace: noverlay-system
---
# Whether the agents that report still run.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: noverlay-view
  namespace: noverlay-system
rules:
- apiGroups: [""]
  resources: [pods]
  verbs: [list]
# noverlay flows: the policy logs.
- apiGroups: [""]
  resources: [pods/log]
  verbs: [get]
# The agents' heartbeats.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [list]
# The configuration, whose name ends in a hash, and the last settings of OpenShift's operator object.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get, list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: noverlay-view
  namespace: noverlay-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: noverlay-view
subjects:
- kind: ServiceAccount
  name: noverlay-view
  namespace: noverlay-system
