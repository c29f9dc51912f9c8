//! What the node-agent tells the component in addition to the networks.

use model::address::Prefix;
use plan_services::Cluster;

/// The node and its place in the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeState {
    /// The component adds the API server's endpoints itself.
    pub cluster: Cluster,
    /// Shared gateway mode: whether pods reach each prefix through the host. The longest one wins.
    pub through_host: Vec<(Prefix, bool)>,
    /// Whether the node is about to be deleted, so that load balancers should stop using it.
    pub is_leaving: bool,
    /// Whether OVN is down or stalled.
    pub is_ovn_impaired: bool,
}

/// Holds `None` until the state is known. Nothing is written before that.
pub type NodeReceiver = tokio::sync::watch::Receiver<Option<std::sync::Arc<NodeState>>>;

/// The other nodes, and the links that lead to them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Underlay {
    /// All nodes, including this one.
    pub nodes: Vec<std::sync::Arc<model::node::addresses::NodeAddresses>>,
    /// The uplinks of a node that has its address on a loopback device.
    pub links: Vec<String>,
    /// See [`plan_services::NodePorts::vrfs_use_host_routes`].
    pub vrfs_use_host_routes: bool,
    /// See [`plan_services::NodePorts::restricted`].
    pub restricted: Option<std::collections::BTreeSet<String>>,
    /// The cluster is moving from another CNI plugin, so kube-proxy keeps the node ports while its rules exist.
    pub is_migrating: bool,
    /// See [`plan_services::Request::host_chooses`].
    pub host_chooses: bool,
    /// Whether the default network has the conntrack bypass.
    pub has_bypass: bool,
}

/// Like [`NodeReceiver`].
pub type UnderlayReceiver = tokio::sync::watch::Receiver<Option<std::sync::Arc<Underlay>>>;
