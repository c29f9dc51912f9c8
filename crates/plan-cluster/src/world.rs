//! The snapshot that every plan of the cluster is made from.
//! In: decoded objects, and for those that could not be decoded their problems. Out: a value to plan from.
//! Invariant: what could not be read is here as such, never as absent.
//! Not here: how it was read.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use model::frr::{FrrConfiguration, Remains};
use model::intent::RouteAdvertisements;
use model::node::{Fact, Node};
use model::user_network::{Attachment, ClusterUserDefinedNetwork, EgressIp, Namespace, Reach};
use model::{Asn, LabelSelector, Network, NetworkName, NodeName, ObjectKey, Prefix, Problem};

use crate::feature::Feature;

/// Who peers with whom in the managed fabric. Source: `[bgp-managed] topology`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FabricTopology {
    /// Every node with every other.
    FullMesh,
    /// Every node with the route reflectors.
    RouteReflector,
    /// The first in a small cluster, the second in a large one.
    Auto(AutoSizes),
}

/// Where `topology = auto` changes. Source: `[bgp-managed] auto-reflectors-above, auto-full-mesh-below`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AutoSizes {
    /// The largest mesh.
    pub reflectors_above: usize,
    /// Reflectors are given up below this many nodes. Not above the largest mesh, usually well below it, so that a few nodes
    /// that come and go do not change the topology each time.
    pub full_mesh_below: usize,
}

/// The managed fabric's settings. Source: `[bgp-managed]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FabricSettings {
    /// `as-number`.
    pub asn: Asn,
    /// `frr-namespace`.
    pub namespace: String,
    /// `topology`.
    pub topology: FabricTopology,
    /// `profile = resilient`: timers of 9, 3 and 2 seconds, BFD and graceful restart; otherwise bare sessions.
    pub resilient: bool,
    /// `bfd-interval` in milliseconds; `None` keeps the default.
    pub bfd_interval: Option<u32>,
    /// `password-secret`, in the same namespace.
    pub password_secret: Option<String>,
}

/// What nodes report of the fabric: what may be taken away because something else stands. Nothing known is nothing reported.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Evidence {
    /// Nodes whose FRR reflects, and which every other member has an established session with.
    pub reflecting: BTreeSet<NodeName>,
    /// Every two members have an established session.
    pub meshed: bool,
}

/// What is switched on. Source: `[ovnkubernetesfeature]`, `[gateway] mode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Features {
    /// `enable-route-advertisements`.
    pub route_advertisements: bool,
    /// `enable-egress-ip`.
    pub egress_ip: bool,
    /// Gateway mode shared, not local.
    pub shared_gateway: bool,
    /// `advertised-udn-isolation-mode = loose`.
    pub loose_isolation: bool,
}

impl Default for Features {
    fn default() -> Self {
        Self {
            route_advertisements: true,
            egress_ip: true,
            shared_gateway: true,
            loose_isolation: false,
        }
    }
}

/// Everything a plan may look at.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct World {
    /// Nodes by name.
    pub nodes: BTreeMap<NodeName, Node>,
    /// `metadata.resourceVersion` of the nodes, as they are in `nodes`: what is planned for a node holds for this version.
    pub node_versions: BTreeMap<NodeName, String>,
    /// RouteAdvertisements by name; an error is a sentence that names the field.
    pub ras: BTreeMap<String, Result<RouteAdvertisements, String>>,
    /// FRRConfigurations, ours and others'; problems where one could not be decoded.
    pub frr: BTreeMap<ObjectKey, Result<Arc<FrrConfiguration>, Vec<Problem>>>,
    /// What can still be read of FRRConfigurations that could not be decoded; one that is absent here may be anybody's and
    /// counts as selecting every node.
    pub unreadable: BTreeMap<ObjectKey, Remains>,
    /// The networks by name, as they are declared; the default one by the settings. The host lengths in force are [`crate::ranges::Ranges`]'.
    pub networks: BTreeMap<NetworkName, Network>,
    /// ClusterUserDefinedNetworks by name, those that cannot be read too.
    pub cudns: BTreeMap<String, ClusterUserDefinedNetwork>,
    /// The reason of `NetworkCreated` for each UserDefinedNetwork that was not admitted.
    pub refused_tenants: BTreeMap<String, &'static str>,
    /// Namespaces by name.
    pub namespaces: BTreeMap<String, Namespace>,
    /// NetworkAttachmentDefinitions, whoever made them.
    pub attachments: BTreeMap<ObjectKey, Attachment>,
    /// Ids that networks had a moment ago, by the uid of their ClusterUserDefinedNetworks: whatever somebody writes into their
    /// objects. Empty after a start.
    pub known_ids: BTreeMap<String, u16>,
    /// EgressIPs by name.
    pub egress_ips: BTreeMap<String, EgressIp>,
    /// The same objects in full, if noverlay attaches the pods and therefore implements EgressIP. Also the EgressServices.
    pub egress_requests: model::egress::Requests,
    /// The API server's status where it does not list EgressIPs and never has: which there are is not known.
    pub egress_ips_refused: Option<u16>,
    /// Objects of features that work by the overlay, and what each is about; EgressIPs are in `egress_ips`.
    pub features_used: BTreeMap<(Feature, ObjectKey), Reach>,
    /// Ranges that no network of users may overlap, each with what it is: join, masquerade and service subnets.
    pub reserved: Vec<(String, Prefix)>,
    /// Adopt mode: the keys of the configuration file that contradict what the nodes report of OVN-Kubernetes.
    pub mismatches: Vec<Problem>,
    /// What is switched on.
    pub features: Features,
    /// The managed fabric, where a network is routed by it.
    pub fabric: Option<FabricSettings>,
    /// What is known of the fabric's sessions and of what reflectors have loaded.
    pub evidence: Evidence,
    /// Namespace that frr-k8s or frr-agent reads.
    pub frr_namespace: String,
    /// Beside OVN-Kubernetes: pods of a network without overlay are announced by the nodes that say they take packets for them from
    /// the physical network. Source: `[ovn] topology = adopt`, annotation `noverlay.io/underlay-ready`.
    pub beside: bool,
    /// Selects the Nodes that run neither OVN nor FRR. Source: `[kubernetes] no-hostsubnet-nodes`.
    pub no_hostsubnet_nodes: Option<LabelSelector>,
    /// The InternalIPs of those Nodes.
    pub excluded_addresses: BTreeSet<IpAddr>,
    /// Build mode: the running networks whose transport can change.
    pub running: BTreeMap<NetworkName, Running>,
}

/// A running network's transport.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Running {
    /// The uid of its ClusterUserDefinedNetwork. Empty for the default network.
    pub uid: String,
    /// What the nodes are to run.
    pub in_force: model::network::InForce,
    /// Whether a NetworkAttachmentDefinition can pass steps to the nodes.
    pub is_attached: bool,
    /// What its object requests. `None` for the default network, and if the request is invalid.
    pub requested: Option<model::network::Transport>,
}

impl World {
    /// Whether noverlay assigns and translates the addresses of this EgressIP.
    pub(crate) fn assigns_egress_ip(&self, name: &str) -> bool {
        self.egress_requests
            .get(name)
            .is_some_and(|request| !request.is_external())
    }

    /// The primary network of each namespace that has one of its own.
    pub(crate) fn primary_networks(&self) -> BTreeMap<&str, NetworkName> {
        let primary = self.attachments.iter().filter_map(|(key, attachment)| {
            let (network, primary) = attachment.network.as_ref()?;
            primary.then(|| (key.namespace.as_str(), network.clone()))
        });
        primary.collect()
    }

    /// The tunnel annotations that a network's NetworkAttachmentDefinitions are to have.
    #[must_use]
    pub fn tunneling(&self, network: &NetworkName) -> model::tunneling::Tunneling {
        self.running
            .get(network)
            .map(|running| running.in_force.tunneling)
            .unwrap_or_default()
    }

    /// Removes the Nodes that run neither OVN nor FRR. In build mode a Node that already has subnets stays, so that they are not
    /// allocated twice.
    pub fn remove_nodes_without_ovn(&mut self) {
        let Some(selector) = &self.no_hostsubnet_nodes else {
            return;
        };
        self.nodes.retain(|_, node| {
            let has_subnets = !self.beside && node.subnets != Fact::Absent;
            let stays = has_subnets || !selector.matches(&node.labels);
            if !stays {
                self.excluded_addresses.extend(&node.internal_ips);
            }
            stays
        });
    }

    /// The default network, where it is declared.
    #[must_use]
    pub fn default_network(&self) -> Option<&Network> {
        self.networks.get(&NetworkName::default_network())
    }

    /// Beside OVN-Kubernetes: networks that some node takes packets for from the physical network; what a node that is known not to be
    /// ready says counts for nothing, it sends nothing.
    #[must_use]
    pub fn led(&self) -> BTreeSet<&NetworkName> {
        let live = self.live_beside();
        live.flat_map(|node| node.underlay_ready.keys()).collect()
    }

    /// The same without networks that are only advertised, and keep their overlay.
    pub(crate) fn past_the_tunnels(&self) -> BTreeSet<&NetworkName> {
        self.live_beside()
            .flat_map(Node::past_the_tunnels)
            .collect()
    }

    fn live_beside(&self) -> impl Iterator<Item = &Node> {
        let nodes = self.nodes.values().filter(|_| self.beside);
        nodes.filter(|node| node.ready != Some(false))
    }

    /// Names of the RouteAdvertisements that select the default network, accepted or not.
    #[must_use]
    pub fn covering_default_network(&self) -> Vec<String> {
        let covers = RouteAdvertisements::covers_default_network;
        let covering = self
            .ras
            .iter()
            .filter(|(_, ra)| ra.as_ref().is_ok_and(covers));
        covering.map(|(name, _)| name.clone()).collect()
    }

    /// The node's pod subnets of a network; `None` where they are absent or malformed.
    #[must_use]
    pub fn subnets<'a>(&self, node: &'a Node, network: &NetworkName) -> Option<&'a [Prefix]> {
        let list = node.subnets.known()?.get(network)?;
        (!list.is_empty()).then_some(list.as_slice())
    }
}
