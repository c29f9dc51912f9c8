//! Everything that `status`, `check` and `why` know about a cluster at one moment.
//! In: a live cluster or a bundle, through `Source`. Out: plain data.
//! Invariant: a kind that could not be read is listed in `not_installed` or `denied`, so an empty list is never ambiguous.
//! Not here: reading (`source`), conclusions (`diagnosis`).

#[cfg(test)]
mod builder;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use agent_policy::decode::admin;
use agent_services::ServiceObject;
use api::cluster_user_defined_network::ClusterUserDefinedNetwork;
use api::frr_configuration::FRRConfiguration;
use api::frr_state::{BGPSessionState, FRRNodeState};
use api::nad::NetworkAttachmentDefinition;
use api::node_routes::NodeRoutes;
use api::route_advertisements::RouteAdvertisements;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Namespace, Node, Pod};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kube::api::DynamicObject;
use serde::{Deserialize, Serialize};
use settings::Settings;

pub(crate) use crate::kinds::{Kind, LEADER_LEASE, NAMESPACE};

/// The label that names the daemon of a pod or Lease.
pub(crate) const APP_LABEL: &str = "app.kubernetes.io/name";
/// The FRR namespace if nothing in the cluster names another.
pub(crate) const DEFAULT_FRR_NAMESPACE: &str = "frr-k8s-system";

/// What a command needs in addition to the objects that are always read.
#[derive(Debug, Clone, Default)]
pub(crate) struct Scope {
    /// `--frr-namespace`. Detected if absent.
    pub(crate) frr_namespace: Option<String>,
    /// The contents of `--config`. Read from the cluster if absent.
    pub(crate) settings: Option<Settings>,
    pub(crate) frr_configurations: bool,
    pub(crate) namespaces: bool,
    /// The pods of all namespaces.
    pub(crate) pods: bool,
    /// NetworkPolicies, Services and EndpointSlices.
    pub(crate) connections: bool,
    /// What `check --pre` needs.
    pub(crate) environment: bool,
}

/// The objects of a cluster. They have no `managedFields`, except for the managers and times of Leases.
#[derive(Debug, Clone, Default)]
pub(crate) struct Snapshot {
    /// The API server's time when the Leases were read, in whole seconds.
    pub(crate) now: Timestamp,
    pub(crate) frr_namespace: String,
    /// From `--config`, or the cluster-manager's if they can be read.
    pub(crate) settings: Option<Settings>,
    /// With metadata, `spec`, and the addresses, conditions and `nodeInfo` of `status`.
    pub(crate) nodes: Vec<Node>,
    pub(crate) node_routes: Vec<NodeRoutes>,
    /// Without `runningConfig`.
    pub(crate) frr_states: Vec<FRRNodeState>,
    /// Those in the FRR namespace, with name, namespace, creation time and status.
    pub(crate) sessions: Vec<BGPSessionState>,
    pub(crate) advertisements: Vec<RouteAdvertisements>,
    pub(crate) networks: Vec<ClusterUserDefinedNetwork>,
    pub(crate) attachments: Vec<NetworkAttachmentDefinition>,
    /// `None` unless noverlay implements EgressIP and the user may list them.
    pub(crate) egress_ips: Option<model::egress::Requests>,
    /// The faults of their assigned addresses, by name.
    pub(crate) egress_faults: BTreeMap<String, model::egress::Faults>,
    /// By namespace. Empty unless noverlay implements EgressQoS.
    pub(crate) egress_qos: BTreeMap<String, model::egress_qos::EgressQos>,
    /// The pods in [`NAMESPACE`], with labels, node, container names and images, phase, conditions and addresses.
    pub(crate) daemon_pods: Vec<Pod>,
    /// The Leases in [`NAMESPACE`], except the leader's.
    pub(crate) leases: Vec<Lease>,
    /// The cluster-manager's Lease. It may be readable even if listing Leases is denied.
    pub(crate) leader: Option<Lease>,
    /// What the installed CRDs lack, one sentence each.
    pub(crate) definitions: Vec<String>,
    /// Those in the FRR namespace. Only with [`Scope::frr_configurations`].
    pub(crate) frr_configurations: Vec<FRRConfiguration>,
    /// The names of those in other namespaces.
    pub(crate) other_frr_configurations: Vec<model::ObjectKey>,
    /// Only with [`Scope::namespaces`].
    pub(crate) namespaces: Vec<Namespace>,
    /// With name, namespace, labels, network annotations, node, ports, phase, conditions and addresses. Only with [`Scope::pods`].
    pub(crate) pods: Vec<Pod>,
    /// This and the next two only with [`Scope::connections`].
    pub(crate) policies: Vec<NetworkPolicy>,
    pub(crate) services: Vec<ServiceObject>,
    pub(crate) slices: Vec<EndpointSlice>,
    /// By the planner's keys. Only with [`Scope::connections`], or if noverlay enforces policies.
    pub(crate) admin_policies: BTreeMap<model::ObjectKey, Arc<plan_policy::AdminPolicy>>,
    pub(crate) dns_names: BTreeMap<model::ObjectKey, plan_policy::dns::RuleNames>,
    /// Only with [`Scope::environment`].
    pub(crate) environment: Environment,
    /// Kinds that the API server does not serve, or that an older bundle lacks.
    pub(crate) not_installed: BTreeSet<Kind>,
    /// Optional reads that the user may not make. Any other denial is an error.
    pub(crate) denied: BTreeSet<Kind>,
    /// Objects that are left out of the lists because they cannot be decoded.
    pub(crate) malformed: Vec<Malformed>,
}

/// An object that does not match its type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Malformed {
    pub(crate) kind: Kind,
    pub(crate) name: String,
    /// A sentence that names the object and the field.
    pub(crate) message: String,
}

/// The other network software in the cluster.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Environment {
    /// The DaemonSets and Deployments whose name or namespace suggests a network component.
    pub(crate) workloads: Vec<Workload>,
    /// Names of the validating webhooks that are called for FRRConfigurations.
    pub(crate) frr_webhooks: Vec<String>,
    /// The port in `bgpd_options` of frr-k8s's startup ConfigMap: 179 if it sets none, and 0 if bgpd does not listen.
    /// Absent if the ConfigMap was not found.
    pub(crate) bgpd_port: Option<u16>,
    /// OpenShift's operator object, reduced to the network type and the settings for routing and IPsec.
    pub(crate) operator_network: Option<serde_json::Value>,
    /// Calico's and Cilium's own policy objects, or why they are unknown. Absent in older bundles.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) foreign_policies: Option<Result<Vec<String>, String>>,
}

/// A DaemonSet or Deployment.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Workload {
    /// `DaemonSet` or `Deployment`.
    pub(crate) kind: String,
    pub(crate) namespace: String,
    pub(crate) name: String,
    /// Number of pods that should run.
    pub(crate) desired: i32,
    pub(crate) ready: i32,
    /// Names of the containers.
    pub(crate) containers: Vec<String>,
    /// Environment variables and `--flags` about route advertisements, no-overlay mode or IPsec whose value is a boolean.
    pub(crate) switches: BTreeMap<String, bool>,
}

impl Snapshot {
    pub(crate) fn add_admin_policy(&mut self, kind: admin::Kind, object: &DynamicObject) {
        let key = model::ObjectKey::new(object.namespace().unwrap_or_default(), object.name_any());
        let (policy, names) = admin::decode_with_names(kind, object);
        self.admin_policies.insert(kind.key(&key), Arc::new(policy));
        self.dns_names.insert(kind.key(&key), names);
    }

    pub(crate) fn enforces_policies(&self) -> bool {
        self.settings
            .iter()
            .any(|settings| settings.pod_network.network_policy)
    }

    /// Whether the list of this kind is known, provided that the scope included it.
    pub(crate) fn has(&self, kind: Kind) -> bool {
        !self.not_installed.contains(&kind) && !self.denied.contains(&kind)
    }

    /// Fails if one of the kinds is not installed or may not be read.
    pub(crate) fn require(&self, kinds: &[Kind]) -> anyhow::Result<()> {
        for kind in kinds {
            let plural = kind.plural();
            anyhow::ensure!(
                !self.not_installed.contains(kind),
                "cannot list {plural}: its CRD is not installed; see docs/install.md"
            );
            anyhow::ensure!(
                !self.denied.contains(kind),
                "cannot list {plural}: permission denied; the current noverlay-view role allows it"
            );
        }
        Ok(())
    }
}
