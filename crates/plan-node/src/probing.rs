//! Which paths a node probes, and from where.
//! In: the snapshot, and a network's peers. Out: the targets, and what a probe needs to take the pods' path.
//! Invariant: a probe starts at the network's management port and is addressed to the cluster router, like a pod's packet.
//! Not here: which peers adopt mode probes (`adopt::selection`), and the probes themselves (`probes`).

mod tunnels;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::address::{Mac, Prefix};
use model::encryption;
use model::names::{NetworkName, NodeName, management_device};
use model::path::{PathPreference, PodPath};
use probes::Target;

pub use self::tunnels::TunnelProbes;
use crate::adopt::signs::Forwarding;
use crate::datapath::Exit;
use crate::snapshot::{NetworkView, Snapshot, mac_of};

/// The networks to probe.
pub type Probing = BTreeMap<NetworkName, Arc<NetworkProbes>>;

/// The probes of one network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NetworkProbes {
    /// The name of the management port.
    pub device: String,
    /// The management port, if it exists and is up.
    pub port: Option<Port>,
    /// The index of the external bridge, if the host path is known to leave by it.
    pub bridge: Option<u32>,
    /// The host path can also leave by other links or through WireGuard, so a capture on the bridge proves nothing.
    pub has_other_links: bool,
    /// This node's subnets.
    pub subnets: Vec<Prefix>,
    /// The paths that pod traffic may take.
    pub preference: PathPreference,
    /// The node of each target.
    pub peers: BTreeMap<Target, NodeName>,
    /// The node of each remote subnet, whether or not it has a path.
    pub owners: BTreeMap<Prefix, NodeName>,
    /// How pods' packets are routed.
    pub routing: Routing,
    /// The sysctls that the host path needs.
    pub forwarding: Forwarding,
    /// Why the direct path is allowed but cannot be built on this node.
    pub no_direct_path: Option<model::Problem>,
    /// The bridge's MAC address, if the direct path receives at it. Peers' bridges do not learn it from IP traffic, which bypasses
    /// their `NORMAL` action, and would flood pod traffic once their entry expires.
    pub announced_mac: Option<Mac>,
    /// Build mode: the tunnels, if the network has a fallback.
    pub fallback: Option<Fallback>,
}

/// The tunnels of a no-overlay network in build mode.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fallback {
    /// The size of a probe that may take them, in bytes.
    pub mtu: u16,
    /// The subnets whose traffic takes them.
    pub tunneled: BTreeSet<Prefix>,
    /// The transit address of each subnet's node. Tunnel probes go there, because no other path can answer for it.
    pub transit: BTreeMap<Prefix, std::net::IpAddr>,
    /// The VRF that has the routes of the underlay. `None` is the default VRF.
    pub vrf: Option<String>,
}

fn transit_addresses(view: NetworkView<'_>) -> BTreeMap<Prefix, std::net::IpAddr> {
    let addresses = view
        .share
        .remote_subnets
        .iter()
        .filter_map(|(subnet, node)| {
            let transit = view.transit(view.node.remotes.get(node)?.id);
            Some((
                *subnet,
                crate::snapshot::of_family(&transit, subnet.family())?,
            ))
        });
    addresses.collect()
}

/// How a node routes pods' packets to other nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Routing {
    /// Build mode: by the one path of the gateway mode.
    Single(PodPath),
    /// Adopt mode: by the paths that work, else by the tunnel.
    Steered,
    /// Adopt mode, before steering or after it: by the tunnel, but by the steering policies for as long as OVN still has their flows.
    Transition,
    /// Adopt mode: by the tunnel. The policies for probes may not exist.
    Tunnel,
}

impl Routing {
    /// The path whose source address a probe needs to follow the pods' route. The steering policies ignore the management port's
    /// address, and replies to the other address arrive only with the policies for probes.
    #[must_use]
    pub const fn pod_source(self) -> PodPath {
        match self {
            Self::Single(path) => path,
            Self::Steered | Self::Transition => PodPath::Host,
            Self::Tunnel => PodPath::Direct,
        }
    }

    /// Whether paths are probed.
    #[must_use]
    pub const fn has_paths(self) -> bool {
        matches!(self, Self::Single(_) | Self::Steered)
    }
}

/// A management port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Port {
    /// The interface index.
    pub index: u32,
    /// Its MAC address.
    pub mac: Mac,
    /// The MAC address of the cluster router's port.
    pub router_mac: Mac,
    /// The pod MTU in bytes.
    pub mtu: u16,
}

impl Port {
    /// `None` unless the network's management port exists and is up.
    fn of(snapshot: &Snapshot, view: NetworkView<'_>) -> Option<Self> {
        let device = management_device(view.share.network.id);
        let mut links = snapshot.machine.links.iter().flatten();
        let link = links.find(|link| link.name == device && link.up)?;
        Some(Self {
            index: link.index,
            mac: link.mac?,
            router_mac: mac_of(&view.subnet_gateways())?,
            mtu: u16::try_from(view.share.mtu.min(link.mtu)).unwrap_or(u16::MAX),
        })
    }
}

impl NetworkProbes {
    pub(crate) fn new(
        snapshot: &Snapshot,
        view: NetworkView<'_>,
        routing: Routing,
        preference: PathPreference,
        mut peers: BTreeMap<Target, NodeName>,
    ) -> Arc<Self> {
        let (network, subnets) = (&view.share.network, &view.share.host_subnets);
        peers.retain(|(peer, _), _| subnets.iter().any(|own| own.family() == peer.family()));
        let device = management_device(network.id);
        let port = Port::of(snapshot, view);
        let bridge = snapshot.machine.node_link();
        let bridge = bridge.filter(|_| !network.advertised.own_vrf || network.name.is_default());
        let mut links = snapshot.machine.links.iter().flatten();
        let has_wireguard = links.any(|link| link.name.starts_with(encryption::DEVICE_PREFIX));
        Arc::new(Self {
            device,
            port,
            bridge: bridge.map(|link| link.index),
            has_other_links: has_wireguard || !view.node.gateway.routed_links.is_empty(),
            subnets: subnets.clone(),
            preference,
            peers,
            owners: remote_subnets(snapshot, view),
            routing,
            forwarding: Forwarding::of(view),
            no_direct_path: None,
            announced_mac: None,
            fallback: (network.has_fallback() && matches!(routing, Routing::Single(_))).then(
                || Fallback {
                    mtu: u16::try_from(view.tunnel_mtu()).unwrap_or(u16::MAX),
                    tunneled: view.tunneled().collect(),
                    transit: transit_addresses(view),
                    vrf: view.share.vrf.as_ref().map(|vrf| vrf.device.clone()),
                },
            ),
        })
    }
}

/// Other nodes' subnets, in the IP families of which this node has pods.
fn remote_subnets(snapshot: &Snapshot, view: NetworkView<'_>) -> BTreeMap<Prefix, NodeName> {
    let own = &view.share.host_subnets;
    let claims = snapshot.machine.claims.get(view.name()).into_iter();
    let remote = claims
        .flat_map(|claims| claims.owners.pairs())
        .filter(|(subnet, _)| {
            own.iter().any(|own| own.family() == subnet.family())
                && !own.iter().any(|own| own.overlaps(subnet))
        });
    remote
        .map(|(subnet, node)| (*subnet, node.clone()))
        .collect()
}

/// Build mode has one path, which the gateway mode selects.
pub(crate) fn build_mode(snapshot: &Snapshot) -> Probing {
    let path = Exit::of(snapshot.machine.mode).pod_path();
    let probes = |(name, view): (&NetworkName, NetworkView<'_>)| {
        let own = &view.share.host_subnets;
        let is_built = !own.is_empty() && (name.is_default() || view.share.vrf.is_some());
        if !is_built || !view.datapath().carrier.is_routed() {
            return None;
        }
        snapshot.machine.claims.get(name)?;
        let peers = remote_subnets(snapshot, view).into_iter();
        let peers = peers.map(|(subnet, node)| ((subnet, path), node)).collect();
        let routing = Routing::Single(path);
        let probes = NetworkProbes::new(snapshot, view, routing, PathPreference::Auto, peers);
        Some((name.clone(), probes))
    };
    snapshot.here().filter_map(probes).collect()
}
