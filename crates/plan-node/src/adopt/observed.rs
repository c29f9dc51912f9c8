//! Everything that adopt mode decides on, apart from the snapshot and the time.
//! In: the node-agent's reads. Out: plain values for `State::advance`.
//! Invariant: `None` means unknown, never absent; the default value knows nothing. Not here: reading, and remembering (`state`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::nb::{ByGateway, Columns, Occupied};
use model::node::Node;
use model::ovnk::{Features, Signs};
use model::{NetworkName, NodeName, Prefix};

use crate::adopt::feedback::Feedback;
use crate::adopt::recovery::Leftovers;
use crate::adopt::requests::ByNetwork;
use crate::adopt::{Asked, Overlays, preflight, withdrawal};

/// The observations for one plan.
#[derive(Debug, Clone, Default)]
pub struct Observed {
    /// This node's Node object.
    pub node: Option<OwnNode>,
    /// What annotations request for user-defined networks.
    pub asked: Asked,
    /// What RouteAdvertisements request for overlay networks.
    pub overlays: Overlays,
    /// `[no-overlay] allow-unencrypted`.
    pub allow_unencrypted: bool,
    /// `[no-overlay] external-access`.
    pub external_access: bool,
    /// Another node that reports OVN-Kubernetes' own route advertisements as enabled.
    pub route_advertisements_on: Option<NodeName>,
    /// What OVN_Northbound shows for the whole node.
    pub northbound: Northbound,
    /// What OVN_Northbound and the host show for each network that has a share on the node.
    pub networks: BTreeMap<NetworkName, ObservedNetwork>,
    /// What the loops have applied.
    pub applied: Feedback,
    /// Answers to `Requests::recovery`, or why the read failed.
    pub recovery: ByNetwork<Result<Leftovers, String>>,
    /// Answers to `Requests::preflight`.
    pub preflight: ByNetwork<preflight::Findings>,
    /// Answers to `Requests::withdrawal`.
    pub bgpd: withdrawal::Answers,
    /// The results of probes; `None` if they are disabled.
    pub probes: Option<super::selection::Probes>,
    /// The cluster's NodePorts. Known in every round in which `recovery` has leftovers.
    pub node_ports: super::node_ports::NodePorts,
}

/// This node's Node object.
#[derive(Debug, Clone)]
pub struct OwnNode {
    /// The decoded object.
    pub node: Arc<Node>,
    /// Those of its annotations that the node-agent writes.
    pub published: BTreeMap<String, String>,
    /// The subnets in its `underlay-ready` annotation, if that was written in the current boot.
    pub ready: BTreeMap<NetworkName, Vec<Prefix>>,
    /// It has the annotation `noverlay.io/uninstall`.
    pub uninstall: bool,
}

/// Node-wide reads of OVN_Northbound.
#[derive(Debug, Clone, Default)]
pub struct Northbound {
    /// The features of OVN-Kubernetes.
    pub features: Option<Features>,
    /// The networks that have rows of noverlay.
    pub owners: Option<BTreeSet<NetworkName>>,
    /// The replica already follows the rows of all current networks.
    pub is_current: bool,
    /// OVN-Kubernetes' SNAT rows for traffic to a management port, by router port.
    pub translations: Option<BTreeMap<String, Vec<Columns>>>,
    /// The traffic that must leave through gateway routers.
    pub by_gateway: Option<BTreeSet<ByGateway>>,
    /// The cluster routers' routes for migrated virtual machines.
    pub pod_routes: Option<super::migrated::PodRoutes>,
}

/// The reads for one network.
#[derive(Debug, Clone, Default)]
pub struct ObservedNetwork {
    /// What OVN-Kubernetes has built for it.
    pub signs: Option<Signs>,
    /// What is in the place of its rows, or why that cannot be decoded. Only needed during the preflight check.
    pub occupied: Option<Result<Occupied, String>>,
    /// What is in the place of its direct path. Known in every round in which `Observed::recovery` has its leftovers.
    pub direct: Option<model::direct::Site>,
    /// The forwarding sysctls that are off; see `signs::not_forwarding`.
    pub not_forwarding: Vec<String>,
    /// `rp_filter` of `all` and of the external bridge.
    pub rp_filter: [u8; 2],
}

impl Observed {
    /// Whether the configuration or the network's annotation lets external hosts connect to its pods.
    pub(super) fn has_external_access(&self, network: &NetworkName) -> bool {
        if network.is_default() {
            return self.external_access;
        }
        self.asked
            .get(network)
            .is_some_and(|asked| asked.external_access)
    }

    /// Whether OVN-Kubernetes builds a tunnel for the network.
    pub(super) fn has_tunnel(&self, network: &NetworkName) -> bool {
        self.asked.get(network).is_none_or(|asked| asked.has_tunnel)
    }

    /// Whether the node is cordoned and has the drain annotation. A drain would disconnect a network without a tunnel, so it skips it.
    pub(super) fn is_drained(&self, network: &NetworkName) -> bool {
        let own = self.node.as_ref().filter(|_| self.has_tunnel(network));
        own.is_some_and(|own| own.node.drain && own.node.cordoned)
    }

    /// Whether the Node tells its peers that it is ready for a network.
    pub(super) fn is_announced(&self, network: &NetworkName) -> Option<bool> {
        let own = self.node.as_ref();
        own.map(|own| own.node.underlay_ready.contains_key(network))
    }
}
