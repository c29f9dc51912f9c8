//! The values that the planning task shares with the loops and sources.
//! In: nothing. Out: types. Invariant: this module imports only types from the node-agent. Not here: planning (`world`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use model::node::Node;
use model::{NetworkName, NodeName};
use plan_node::{NotYet, Plan, Unbuilt};
use tokio::sync::Notify;

/// While facts are missing, they are read again after this time.
pub(crate) const RETRY: Duration = Duration::from_secs(1);

/// Networks whose rows are not written, and why.
pub(crate) type Blocked = BTreeMap<NetworkName, String>;

/// A Node, and those of its annotations that this agent writes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NodeEntry {
    pub(crate) node: Arc<Node>,
    pub(crate) addresses: Arc<model::node::addresses::NodeAddresses>,
    pub(crate) vteps: model::evpn::Addresses,
    pub(crate) encryption: model::encryption::State,
    /// Annotation `noverlay.io/rotate-wireguard-keys`.
    pub(crate) rotation: Option<String>,
    pub(crate) published: BTreeMap<String, String>,
    /// Annotation `noverlay.io/release-withdrawals`.
    pub(crate) release: Option<String>,
    /// Annotation `noverlay.io/uninstall` is there.
    pub(crate) uninstall: bool,
    /// The Node is being deleted, or the cluster autoscaler is about to delete it.
    pub(crate) is_leaving: bool,
    /// Annotation `noverlay.io/agent-silent` is there.
    pub(crate) is_silent: bool,
    /// The external bridge in annotation `k8s.ovn.org/l3-gateway-config`.
    pub(crate) bridge: Option<String>,
}

impl NodeEntry {
    /// Whether the node's agent may give a pod an address that a Pod of another namespace still lists.
    pub(crate) fn reuses_addresses(&self) -> bool {
        let has = |key| self.published.contains_key(key);
        has(model::node::annotation::CHASSIS_ID) && !has(model::node::annotation::OTHER_ADDRESSES)
    }
}

/// Completes a node's annotations, so that [`NodeEntry::reuses_addresses`] is false for it.
pub(crate) fn mark_as_current(annotations: &mut BTreeMap<String, String>) {
    if annotations.contains_key(model::node::annotation::CHASSIS_ID) {
        let key = model::node::annotation::OTHER_ADDRESSES.to_owned();
        annotations.entry(key).or_insert_with(|| "[]".to_owned());
    }
}

/// The last plan, and what it rests on.
#[derive(Debug)]
pub(crate) struct Planned {
    pub(crate) plan: Plan,
    /// Networks whose part rests on what was known before, or is not known yet: why.
    pub(crate) stale: BTreeMap<NetworkName, NotYet>,
    /// Networks that are not built as they are declared: why.
    pub(crate) unbuilt: BTreeMap<NetworkName, Unbuilt>,
    /// Build mode: how far the node has followed the networks' tunnel steps.
    pub(crate) tunnels: Vec<api::node_routes::TunnelStep>,
    /// The Northbound schema was known once: which columns there are is no guess.
    pub(crate) schema: bool,
    /// The Nodes by name; `None` until they have been listed.
    pub(crate) nodes: Option<BTreeSet<NodeName>>,
    /// Adopt mode: the nodes whose node-agent has stopped reporting.
    pub(crate) silent_nodes: BTreeSet<NodeName>,
    /// `external_ids:system-id`; `None` until it was known.
    pub(crate) chassis: Option<String>,
    /// The input of the `[pod-network]` components; `None` if none is enabled, and until the node is known.
    pub(crate) networks: Option<Arc<pod_network::Networks>>,
    /// The additional input of the policy component.
    pub(crate) unbuilt_subnets: Option<Arc<agent_policy::Unbuilt>>,
    /// Whether [`NodeEntry::reuses_addresses`] holds for another node.
    pub(crate) has_address_reuse: bool,
    /// The additional input of the Services component.
    pub(crate) services: Option<agent_services::NodeState>,
    pub(crate) underlay: Option<Arc<agent_services::Underlay>>,
    /// The input of the EgressIP component.
    pub(crate) egress: Option<Arc<plan_egress::Site>>,
    /// The input of the host checks.
    pub(crate) host: Option<Arc<crate::host_needs::HostNeeds>>,
    /// The input of the EVPN component.
    pub(crate) evpn: Option<Arc<plan_node::evpn::Site>>,
    /// The input of the routes that FRR redistributes.
    pub(crate) originated: Option<Arc<crate::originated::site::Site>>,
    /// The input of the encryption component.
    pub(crate) encryption: Option<Arc<plan_node::encryption::Site>>,
    /// Build mode: the input of the tunnel probes.
    pub(crate) tunnel_probes: Option<Arc<plan_node::probing::TunnelProbes>>,
    /// Whether the node or its networks are still being read, as after every start.
    pub(crate) awaits_lists: bool,
    /// The input of the fast path.
    pub(crate) fast_path: Option<Arc<crate::fast_path::scope::Scope>>,
}

impl Planned {
    /// Whether the network lacks current data of the Node or the bridge. Other obstacles have their own alerts.
    pub(crate) fn lacks_inputs(&self, network: &NetworkName) -> bool {
        match self.stale.get(network) {
            None => false,
            Some(NotYet::Malformed(..)) => true,
            // A user-defined network may have fewer subnets than the cluster has nodes.
            Some(NotYet::Waiting(..)) => network.is_default(),
            Some(why) => why.reason().is_none(),
        }
    }

    /// Whether the network's part waits for what passes with the start of the node; what somebody has to change is in its
    /// condition, and keeps no other network's node from being ready.
    pub(crate) fn awaits(&self, network: &NetworkName) -> bool {
        self.stale
            .get(network)
            .is_some_and(|why| !why.may_last(network))
    }
}

/// Asks for the facts to be read again.
#[derive(Debug, Clone, Default)]
pub(crate) struct FactsChanged(Arc<Notify>);

impl FactsChanged {
    /// A fact may be another one now.
    pub(crate) fn note(&self) {
        self.0.notify_one();
    }

    /// Waits for the next [`FactsChanged::note`], or returns at once if there was one since the last call.
    pub(crate) async fn changed(&self) {
        self.0.notified().await;
    }
}
