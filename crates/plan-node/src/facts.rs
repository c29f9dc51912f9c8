//! What is known of the node, from whichever source, and the snapshot made of it.
//! In: facts as they were last read. Out: a [`Snapshot`]. Invariant: what was known whole once of this node stays, whatever is
//! lost later: a source that cannot be read, an own annotation that is malformed, a bridge that is gone change nothing but `stale`.
//! Not here: reading (the node-agent's sources), plans.

mod direct_macs;
mod discovered;
mod host_routes;
mod inputs;
mod machine;
mod no_uplink;
mod node_addresses;
mod node_view;
mod nodes;
mod problems;
mod remotes;
mod routed_links;
mod service_cidrs;
mod services;
mod share;
mod transports;
mod undeclared;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use model::address::{Family, InterfaceAddr, Prefix};
use model::discovery::{Contradiction, Parameters};
use model::kernel::LinkFact;
use model::names::{NetworkName, NodeName};
use model::network::Network;
use model::node::{Node, NodeSubnets};
use model::ovs::BridgeFact;
use model::problem::Problem;
use model::route::ForeignRoute;

use crate::mtu::HostMtus;
use crate::snapshot::{
    GatewayView, Machine, NetworkShare, NodeView, PodBypass, RemoteNode, Share, Snapshot, Standing,
};

pub use crate::not_yet::NotYet;
pub use inputs::{Facts, NodeConfig, ServiceAddresses};
pub use node_addresses::{HOSTS_WITHIN, POD_ADDRESS};
pub use remotes::NOT_ITS_OWN;
pub use share::SUBNET_TAKEN;
pub use transports::Transports;
pub use undeclared::Undeclared;

/// What was known of the node before; one for the life of a process.
#[derive(Debug)]
pub struct Memory {
    config: NodeConfig,
    /// Adopt mode: OVN-Kubernetes' settings as last read, and the keys of the file that contradict them.
    discovered: Parameters,
    contradictions: Vec<Contradiction>,
    load_balancers: bool,
    transports: Transports,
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
            transports: Transports::new(),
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
        self.confine(&mut facts.networks);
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
