//! What is known of the node, from whichever source, and the snapshot made of it.
//! In: facts as they were last read. Out: a [`Snapshot`]. Invariant: what was known whole once of this node stays, whatever is
//! lost later: a source that cannot be read, an own annotation that is malformed, a bridge that is gone change nothing but `stale`.
//! Not here: reading (the node-agent's sources), plans.

mod direct_macs;
mod discovered;
mod host_routes;
mod machine;
mod no_uplink;
mod node_addresses;
mod nodes;
mod not_yet;
mod remotes;
mod routed_links;
mod service_cidrs;
mod services;
mod share;
mod undeclared;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use model::address::{Family, InterfaceAddr, Prefix};
use model::discovery::{Contradiction, Parameters};
use model::gateway::{BgpDefault, GatewayMode};
use model::kernel::LinkFact;
use model::names::{NetworkName, NodeName};
use model::network::Network;
use model::node::{Node, NodeSubnets};
use model::ovs::BridgeFact;
use model::problem::Problem;
use model::route::ForeignRoute;

use crate::claims::Claims;
use crate::mtu::HostMtus;
use crate::snapshot::{
    GatewayView, Machine, NetworkShare, NodeView, PodBypass, RemoteNode, Share, Snapshot, Standing,
};

use node_addresses::{annotated, network_of, pods_addresses};

pub use node_addresses::{HOSTS_WITHIN, POD_ADDRESS};
pub use not_yet::NotYet;
pub use remotes::NOT_ITS_OWN;
pub use share::SUBNET_TAKEN;
pub use undeclared::Undeclared;

/// What the configuration says of the node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeConfig {
    /// The node.
    pub node: NodeName,
    /// Source: `[gateway] interface`.
    pub bridge: String,
    /// Source: `[gateway] next-hop`.
    pub next_hops: Vec<IpAddr>,
    /// Source: `[gateway] mode`.
    pub mode: GatewayMode,
    /// First and last port. Source: `[gateway] ephemeral-port-range`.
    pub ephemeral_port_range: (u16, u16),
    /// Source: `[gateway] bgp-default`.
    pub bgp_default: BgpDefault,
    /// Source: `[gateway] v4-masquerade-subnet`, `v6-masquerade-subnet`.
    pub masquerade_subnets: Vec<Prefix>,
    /// Source: `[ovnkubernetesfeature] advertised-udn-isolation-mode`.
    pub strict_isolation: bool,
    /// Source: `[kubernetes] service-cidrs`.
    pub service_cidrs: Vec<Prefix>,
    /// Source: `[clustermanager] v4-transit-subnet`, `v6-transit-subnet`.
    pub transit_subnets: Vec<Prefix>,
    /// OVN-Kubernetes builds the networks. Source: `[ovn] topology = adopt`.
    pub beside: bool,
}

/// Addresses of Services by `namespace/name`.
pub type ServiceAddresses = BTreeMap<String, BTreeSet<IpAddr>>;

/// What was last read of each source; what could not be read is absent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Facts {
    /// The networks that are declared.
    pub networks: Vec<Network>,
    /// What is not known of others.
    pub undeclared: Undeclared,
    /// All Nodes; `None` until they have been listed.
    pub nodes: Option<Vec<Arc<Node>>>,
    /// Addresses of the API server; `None` until they have been listed. Source: EndpointSlices of Service `default/kubernetes`.
    pub api_servers: Option<BTreeSet<IpAddr>>,
    /// Addresses of the Services that networks of users may use; `None` until they have been listed, or cannot be.
    pub services: Option<ServiceAddresses>,
    /// Annotation `noverlay.io/release-withdrawals` of the own Node.
    pub release: Option<String>,
    /// The kernel's links, or why they could not be read.
    pub links: Result<Vec<LinkFact>, String>,
    /// `external_ids:system-id` of the conf database.
    pub chassis: Option<String>,
    /// `external_ids:ovn-bridge-mappings` of the conf database, by bridge.
    pub physical_networks: BTreeMap<String, String>,
    /// Where tunnels of overlays end on this node, or what ovn-controller lacks for them; `None` while the conf database cannot
    /// be read.
    pub encap_ips: Option<Result<BTreeSet<IpAddr>, String>>,
    /// The external bridge's ports.
    pub ports: Option<BridgeFact>,
    /// Whether the Northbound schema has `NAT.match`; `None` while there is none.
    pub nat_has_match: Option<bool>,
    /// VRF devices that the kernel refused to make, and why.
    pub refused_vrfs: BTreeMap<String, String>,
    /// Management ports by their names, and whose they are; `None` while the conf database cannot be read.
    pub management_ports: Option<BTreeMap<String, NetworkName>>,
    /// The networks that rows of OVN_Northbound stand for; `None` while that cannot be read.
    pub row_owners: Option<BTreeSet<NetworkName>>,
}

/// What was known of the node before; one for the life of a process.
#[derive(Debug)]
pub struct Memory {
    config: NodeConfig,
    /// Adopt mode: OVN-Kubernetes' settings as last read, and the keys of the file that contradict them.
    discovered: Parameters,
    contradictions: Vec<Contradiction>,
    load_balancers: bool,
    allow_no_uplink: bool,
    pod_bypass: PodBypass,
    host_routes: Vec<ForeignRoute>,
    /// The indexes of the links that have had BGP routes.
    routed_links: BTreeSet<u32>,
    /// The ranges of the ServiceCIDR objects.
    listed_service_cidrs: BTreeSet<Prefix>,
    nodes: Option<Vec<Arc<Node>>>,
    /// What each Node's annotation `k8s.ovn.org/node-subnets` said when it could last be read.
    readable: BTreeMap<NodeName, NodeSubnets>,
    /// Other Nodes whose annotation cannot be read.
    unreadable: Vec<Problem>,
    /// The own Node, as it last was.
    own: Option<Arc<Node>>,
    api_servers: Option<BTreeSet<IpAddr>>,
    services: Option<ServiceAddresses>,
    release: Option<String>,
    id: Option<u32>,
    links: Option<Vec<LinkFact>>,
    host_cidrs: Option<Vec<InterfaceAddr>>,
    gateway: Option<GatewayView>,
    encap_ips: Option<Result<BTreeSet<IpAddr>, String>>,
    /// The other nodes as tunnels lead to them.
    remotes: BTreeMap<NodeName, RemoteNode>,
    /// What they say of themselves and is not believed.
    refused: Vec<Problem>,
    /// Subnets of other nodes in a network that packets are not sent to.
    doubted: BTreeMap<NetworkName, Vec<Problem>>,
    ports: Option<BridgeFact>,
    nat_has_match: bool,
    refused_vrfs: BTreeMap<String, String>,
    management_ports: Option<BTreeMap<String, NetworkName>>,
    row_owners: Option<BTreeSet<NetworkName>>,
    mtus: HostMtus,
    subnets: BTreeMap<NetworkName, Vec<Prefix>>,
    /// Of each network the last share that could be built on.
    shares: BTreeMap<NetworkName, NetworkShare>,
    node: Option<NodeView>,
}

impl Memory {
    /// One that knows nothing yet.
    #[must_use]
    pub fn new(config: NodeConfig) -> Self {
        Self {
            config,
            discovered: Parameters::default(),
            contradictions: Vec::new(),
            load_balancers: false,
            allow_no_uplink: false,
            pod_bypass: PodBypass::Off,
            host_routes: Vec::new(),
            routed_links: BTreeSet::new(),
            listed_service_cidrs: BTreeSet::new(),
            nodes: None,
            readable: BTreeMap::new(),
            unreadable: Vec::new(),
            own: None,
            api_servers: None,
            services: None,
            release: None,
            id: None,
            links: None,
            host_cidrs: None,
            gateway: None,
            encap_ips: None,
            remotes: BTreeMap::new(),
            refused: Vec::new(),
            doubted: BTreeMap::new(),
            ports: None,
            nat_has_match: false,
            refused_vrfs: BTreeMap::new(),
            management_ports: None,
            row_owners: None,
            mtus: HostMtus::default(),
            subnets: BTreeMap::new(),
            shares: BTreeMap::new(),
            node: None,
        }
    }

    /// The node as it is by what was read now, and before where that is missing.
    #[must_use]
    pub fn snapshot(&mut self, mut facts: Facts) -> Snapshot {
        let undeclared = std::mem::take(&mut facts.undeclared);
        undeclared.remember(&mut facts.networks, &self.shares);
        let has_users = !self.config.beside && has_users(&facts, &undeclared);
        let families: BTreeSet<Family> =
            facts.networks.iter().flat_map(Network::families).collect();
        let masquerade = self.config.masquerade_subnets.clone();
        let usable = |a: &InterfaceAddr| {
            // Every node has the same masquerade addresses.
            let is_masquerade = masquerade.iter().any(|subnet| subnet.contains_ip(a.ip));
            families.contains(&Family::of(a.ip)) && !is_link_local(a) && !is_masquerade
        };
        let node_missing = self.note_nodes(&mut facts);
        let links_missing = self.note_links(&mut facts);
        self.note_switch(&mut facts);
        self.note_remotes(facts.chassis.as_ref());
        let machine = self.machine(&facts.networks, usable);
        let gateway_missing = links_missing.clone().or_else(|| {
            let made = self.gateway_of(&facts, &machine);
            made.map(|gateway| self.gateway = Some(gateway)).err()
        });
        if gateway_missing.is_none() || self.host_cidrs.is_none() {
            self.host_cidrs = Some(machine.host_cidrs.clone());
        }
        let machine = Machine {
            gateway: self.gateway.clone(),
            // What is published of a gateway is of its moment.
            host_cidrs: self.host_cidrs.clone().unwrap_or_default(),
            ..machine
        };
        let id_missing = self.note_id();
        let servers_missing = self.note_services(&mut facts);
        let missing = [node_missing, gateway_missing, id_missing, servers_missing]
            .into_iter()
            .flatten()
            .next();
        // Parts of different moments are not put together.
        if missing.is_none()
            && let Some(node) = self.node_view(&machine, &facts.networks, has_users)
        {
            self.node = Some(node);
        }
        let (mut networks, mut stale) = self.shares_of(&facts.networks, &machine, missing);
        undeclared.add_to(&mut networks, &mut stale);
        if !undeclared.unlisted {
            self.retain(&networks);
        }
        let mut snapshot = Snapshot {
            problems: Vec::new(),
            ignored: Vec::new(),
            node: self.node.clone(),
            networks,
            unlisted: undeclared.unlisted,
            stale,
            standing: self.standing(),
            machine,
        };
        snapshot.refuse_what_never_stood();
        snapshot.problems = snapshot.here().flat_map(|(_, v)| v.problems()).collect();
        snapshot.problems.extend(self.node_problems(&snapshot));
        snapshot.ignored = self.ignored(&snapshot);
        self.note_addresses_of_pods(&mut snapshot, &facts.networks);
        snapshot
    }

    /// The problems that belong to no single network.
    fn node_problems(&self, snapshot: &Snapshot) -> Vec<Problem> {
        let mut problems = self.unreachable_services(snapshot);
        problems.extend(self.mismatches());
        problems.extend(self.skipped_routes());
        problems
    }

    /// Addresses of pods that Nodes say are their own: some count all the same, and others are not believed.
    fn note_addresses_of_pods(&self, snapshot: &mut Snapshot, networks: &[Network]) {
        let nodes = self.nodes.iter().flatten();
        let found = nodes.flat_map(|node| pods_addresses(node, networks, snapshot));
        for (counts, problem) in found.collect::<Vec<_>>() {
            if counts {
                snapshot.problems.push(problem);
            } else {
                snapshot.ignored.push(problem);
            }
        }
    }

    /// A network that is declared no more is forgotten: its name may come back as another one.
    fn retain(&mut self, networks: &BTreeMap<NetworkName, Share>) {
        self.subnets.retain(|name, _| networks.contains_key(name));
        self.shares.retain(|name, _| networks.contains_key(name));
        self.doubted.retain(|name, _| networks.contains_key(name));
    }

    /// The share of each network, and why some are not what the facts say now.
    fn shares_of(
        &mut self,
        networks: &[Network],
        machine: &Machine,
        missing: Option<NotYet>,
    ) -> (BTreeMap<NetworkName, Share>, BTreeMap<NetworkName, NotYet>) {
        let (mut shares, mut stale) = (BTreeMap::new(), BTreeMap::new());
        for network in networks {
            let name = &network.name;
            let before = self.shares.get(name).map(|share| share.network.id);
            if before.is_some_and(|id| id != network.id) {
                // Another network of that name: nothing of the first one is its.
                self.shares.remove(name);
                self.subnets.remove(name);
            }
            let (share, why) = self.share(network, machine, missing.clone());
            shares.insert(network.name.clone(), share);
            stale.extend(why.map(|why| (network.name.clone(), why)));
        }
        (shares, stale)
    }

    /// What stands for networks on this node; `None` until it could be read.
    fn standing(&self) -> Option<Standing> {
        let (ports, outer) = self.management_ports.as_ref().zip(self.ports.as_ref())?;
        let owners = ports.values().chain(self.row_owners.as_ref()?);
        Some(Standing {
            owners: owners.cloned().collect(),
            ports: outer.ports.iter().map(|port| port.name.clone()).collect(),
        })
    }

    fn note_switch(&mut self, facts: &mut Facts) {
        self.ports = facts.ports.take().or(self.ports.take());
        self.encap_ips = facts.encap_ips.take().or(self.encap_ips.take());
        self.nat_has_match = facts.nat_has_match.unwrap_or(self.nat_has_match);
        self.refused_vrfs = std::mem::take(&mut facts.refused_vrfs);
        let ports = facts.management_ports.take();
        self.management_ports = ports.or(self.management_ports.take());
        self.row_owners = facts.row_owners.take().or(self.row_owners.take());
    }

    /// Where tunnels end here, or why none does.
    fn encap_ips(&self) -> Result<&BTreeSet<IpAddr>, &str> {
        let unread = "the local Open vSwitch database cannot be read yet";
        let noted = self.encap_ips.as_ref().ok_or(unread)?;
        noted.as_ref().map_err(String::as_str)
    }

    fn node_view(
        &self,
        machine: &Machine,
        networks: &[Network],
        has_users: bool,
    ) -> Option<NodeView> {
        let families: BTreeSet<Family> = networks.iter().flat_map(Network::families).collect();
        // Between pods nothing is translated, also where one of them is an API server, or a Node's annotation names it.
        let is_usable = |ip: &IpAddr| {
            families.contains(&Family::of(*ip)) && network_of(*ip, networks).is_none()
        };
        let api_servers = self.api_servers.iter().flatten().copied();
        let host_addresses: BTreeSet<IpAddr> = machine.host_cidrs.iter().map(|a| a.ip).collect();
        let nodes = || self.nodes.iter().flatten();
        let internal = nodes().flat_map(|node| node.internal_ips.iter().copied());
        let sure = internal.chain(host_addresses.iter().copied());
        let sure = sure.filter(|ip| families.contains(&Family::of(*ip)));
        let annotated = nodes().flat_map(|node| annotated(node)).filter(is_usable);
        let node_addresses = sure.chain(annotated).collect();
        // One that was an overlay may still be built as one.
        let built = self.shares.values().map(|share| &share.network);
        let has_overlay = (networks.iter().chain(built)).any(Network::has_tunnels);
        let services = has_users.then(|| self.usable_services(networks, is_usable));
        let services = services.or_else(|| self.load_balancers_only());
        let remotes = has_overlay.then(|| self.remotes.clone());
        let (first, last) = self.config.ephemeral_port_range;
        let service_cidrs = self.service_cidrs(networks);
        Some(NodeView {
            name: self.config.node.clone(),
            id: self.id?,
            gateway: machine.gateway.clone()?,
            ephemeral_port_range: format!("{first}-{last}"),
            host_addresses,
            host_paths: self.host_paths(networks, &service_cidrs),
            node_addresses,
            api_servers: api_servers.filter(is_usable).collect(),
            nat_has_match: self.nat_has_match,
            mode: self.config.mode,
            masquerade_subnets: self.config.masquerade_subnets.clone(),
            strict_isolation: self.config.strict_isolation,
            pod_bypass: self.pod_bypass,
            service_cidrs,
            services,
            transit_subnets: self.config.transit_subnets.clone(),
            remotes: remotes.unwrap_or_default(),
            contradictions: self.contradictions.clone(),
        })
    }

    /// What other Nodes say and is not believed, each once.
    fn ignored(&self, snapshot: &Snapshot) -> Vec<Problem> {
        let claims = snapshot.machine.claims.values();
        let claimed = claims.flat_map(|claims: &Claims| claims.problems.iter().cloned());
        let mut found: BTreeSet<Problem> = claimed.collect();
        found.extend(self.unreadable.iter().cloned());
        for (name, view) in snapshot.here() {
            if view.has_tunnels() {
                found.extend(self.refused.iter().cloned());
                found.extend(self.doubted.get(name).into_iter().flatten().cloned());
                found.extend(view.unreachable());
            }
            // With a configured one no host's matters.
            if view.share.network.mtu.is_none() {
                let nodes = self.nodes.as_deref().unwrap_or_default();
                let ruling = view.share.mtu;
                found.extend(self.mtus.problems(&self.config.node, nodes, ruling));
            }
        }
        found.into_iter().collect()
    }
}

/// Whether the node has a network of users, or may have one.
fn has_users(facts: &Facts, undeclared: &Undeclared) -> bool {
    let declared = facts.networks.iter().map(|network| &network.name);
    let mut names = declared.chain(undeclared.waiting.keys());
    names.any(|name| !name.is_default())
}

fn is_link_local(address: &InterfaceAddr) -> bool {
    match address.ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    }
}
