//! Encrypts pod traffic between nodes with WireGuard.
//!
//! Two layers keep it from leaving in clear text, because firewall reloads delete tables and network managers delete ip rules.
//! [`routing`] leads it into the devices, and the guard in [`filter`] drops it anywhere else.

pub mod diagnosis;
pub mod filter;
pub mod routing;
pub mod steps;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use model::encryption::{Generation, Peer, Peers, State, Step, overhead};
use model::names::management_device;
use model::network::{Network, Topology};
use model::node::Node;
use model::node::addresses::{NodeAddresses, aggregate};
use model::{Family, NetworkName, NodeName, Prefix};

use crate::snapshot::{Reserved, Snapshot};

/// A node that takes part in the pod network.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Member {
    /// What it has published.
    pub state: State,
    /// Its first InternalIP that this node can reach.
    pub endpoint: Option<IpAddr>,
    /// Its addresses that no other node has.
    pub hosts: BTreeSet<IpAddr>,
    /// Its subnets of the routed networks.
    pub subnets: Vec<Prefix>,
}

/// A network whose VRF, if any, shares the host's routes to other nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Attached {
    port: String,
    vrf: Option<String>,
    /// Empty unless hosts route its pods' addresses.
    ranges: Vec<Prefix>,
    /// This node's part of those.
    own: Vec<Prefix>,
}

/// All that a node needs to know to encrypt.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Site {
    /// Whether the node's configuration asks for encryption.
    pub is_wanted: bool,
    /// What the node has published.
    pub state: State,
    /// Its annotation [`model::encryption::ROTATE`].
    pub rotation: Option<String>,
    /// The other nodes.
    pub members: BTreeMap<NodeName, Member>,
    /// The MTU of the devices, which is the underlay's. Larger outer packets are fragmented, so running pods keep their MTU.
    pub mtu: u32,
    /// Without an IPv4 address on the devices, a loose reverse path filter acts like a strict one.
    pub device_address: Option<IpAddr>,
    /// The VRFs of the networks that leave the node through their own devices, and are not encrypted.
    pub plain: BTreeMap<NetworkName, String>,
    /// The first and the last port of the API server's range for node ports.
    pub node_ports: (u16, u16),
    /// The external bridge, if it has an uplink. The guard cannot see what leaves that way.
    pub open_bridge: Option<String>,
    /// The node's address of each family.
    sources: Vec<IpAddr>,
    networks: Vec<Attached>,
    /// The management ports of those and of the networks in `plain`.
    ports: Vec<String>,
    is_loose: bool,
    masquerade: Vec<Prefix>,
    bridge: String,
}

/// A Node, its addresses, and what it has published.
pub type Published<'a> = (&'a Node, &'a NodeAddresses, &'a State);

fn is_routed(network: &Network) -> bool {
    network.topology == Topology::Layer3
        && (network.name.is_default() || network.advertised.default_vrf)
}

impl Site {
    /// `None` until the node and its networks are known. The caller adds the settings.
    #[must_use]
    pub fn of(snapshot: &Snapshot, nodes: &[Published<'_>]) -> Option<Self> {
        let node = snapshot
            .node
            .as_ref()
            .filter(|_| !snapshot.unlisted && !snapshot.awaits_lists())?;
        let (_, own, state) = nodes.iter().find(|(other, ..)| other.name == node.name)?;
        let reserved = node.reserved(Reserved::Host, Family::V4);
        let mut site = Self {
            state: (*state).clone(),
            mtu: snapshot.machine.node_link().map_or(1500, |link| link.mtu),
            device_address: reserved.and_then(|address| address.subnet().nth(7)),
            sources: Family::ALL
                .into_iter()
                .filter_map(|family| node.gateway.address(family))
                .collect(),
            open_bridge: node
                .gateway
                .has_uplink()
                .then(|| node.gateway.bridge.clone()),
            is_loose: !node.strict_isolation,
            masquerade: node.masquerade_subnets.clone(),
            bridge: node.gateway.bridge.clone(),
            ..Self::default()
        };
        // The pods of a network that cannot be planned now are still running.
        let unknown = snapshot
            .unknown()
            .filter_map(|(_, share)| share.network.as_ref());
        let networks = Vec::from_iter(
            snapshot
                .here()
                .map(|(_, view)| &view.share.network)
                .chain(unknown),
        );
        networks
            .iter()
            .for_each(|network| site.attach(network, own));
        let routed = Vec::from_iter(networks.into_iter().filter(|network| is_routed(network)));
        site.add_members(&node.name, nodes, &routed);
        Some(site)
    }

    fn attach(&mut self, network: &Network, own: &NodeAddresses) {
        self.ports.push(management_device(network.id));
        let (vrf, advertised) = (network.name.vrf_device(network.id), network.advertised);
        if advertised.own_vrf
            && !advertised.default_vrf
            && let Some(vrf) = vrf
        {
            self.plain.insert(network.name.clone(), vrf);
            return;
        }
        let ranges = Vec::from_iter(network.prefixes().filter(|_| is_routed(network)));
        self.networks.push(Attached {
            port: management_device(network.id),
            vrf,
            own: inside(own.subnets_of(&network.name), &ranges).collect(),
            ranges,
        });
    }

    fn add_members(&mut self, own: &NodeName, nodes: &[Published<'_>], routed: &[&Network]) {
        let mut owners = BTreeMap::<IpAddr, usize>::new();
        for ip in nodes.iter().flat_map(|(_, addresses, _)| &addresses.host) {
            *owners.entry(*ip).or_default() += 1;
        }
        let ranges = self.ranges();
        let is_unique = |ip: &IpAddr| {
            owners.get(ip) == Some(&1) && !ranges.iter().any(|range| range.contains_ip(*ip))
        };
        // Other Nodes, such as virtual ones, never publish a state.
        let others = nodes
            .iter()
            .filter(|(node, ..)| node.name != *own && node.chassis.known().is_some());
        for (node, addresses, state) in others {
            let subnets = routed.iter().flat_map(|network| {
                let ranges = Vec::from_iter(network.prefixes());
                Vec::from_iter(inside(addresses.subnets_of(&network.name), &ranges))
            });
            let mut reachable = node
                .internal_ips
                .iter()
                .filter(|ip| self.source(Family::of(**ip)).is_some());
            let member = Member {
                state: (*state).clone(),
                endpoint: reachable.next().copied(),
                hosts: addresses.host.iter().copied().filter(is_unique).collect(),
                subnets: subnets.collect(),
            };
            self.members.insert(node.name.clone(), member);
        }
    }

    /// Whether the node has devices, or needs them.
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.state.step > Step::Off || self.step(&steps::Sessions::new()) > Step::Off
    }

    /// The bytes that encryption adds to a packet.
    #[must_use]
    pub fn overhead(&self) -> u32 {
        let endpoints = self.members.values().filter_map(|member| member.endpoint);
        let all = endpoints.chain(self.sources.first().copied());
        all.map(|ip| overhead(Family::of(ip)))
            .max()
            .unwrap_or_default()
    }

    /// The peers of one device. If nodes claim the same key, only the first gets it.
    #[must_use]
    pub fn peers(&self, generation: Generation) -> Peers {
        let peers = self.members.values().rev().filter_map(|member| {
            let endpoint = member
                .endpoint
                .map(|ip| SocketAddr::new(ip, generation.port()));
            let allowed = member
                .hosts
                .iter()
                .copied()
                .map(Prefix::host)
                .chain(member.subnets.iter().copied());
            Some((
                *member.state.keys.get(&generation)?,
                Peer::new(endpoint, allowed.collect()),
            ))
        });
        peers.collect()
    }

    /// Whether the host's packets for this address may move between a link and a device.
    pub fn moving(&self) -> impl Fn(IpAddr) -> bool + Send + use<> {
        let (hosts, ranges) = (BTreeSet::from_iter(self.hosts()), self.ranges());
        move |ip| hosts.contains(&ip) || ranges.iter().any(|range| range.contains_ip(ip))
    }

    fn source(&self, family: Family) -> Option<IpAddr> {
        self.sources
            .iter()
            .copied()
            .find(|ip| Family::of(*ip) == family)
    }

    fn hosts(&self) -> impl Iterator<Item = IpAddr> {
        self.members
            .values()
            .flat_map(|member| member.hosts.iter().copied())
    }

    fn ranges(&self) -> Vec<Prefix> {
        aggregate(
            self.networks
                .iter()
                .flat_map(|network| network.ranges.iter().copied()),
        )
    }
}

fn inside(subnets: &[Prefix], ranges: &[Prefix]) -> impl Iterator<Item = Prefix> {
    subnets
        .iter()
        .copied()
        .filter(|subnet| ranges.iter().any(|range| range.contains(subnet)))
}

#[cfg(test)]
mod tests;
