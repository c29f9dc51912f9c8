//! The fabric guard: ACLs that keep pods away from the BGP, BFD and tunnel ports of nodes and their BGP peers.
//!
//! Those protocols trust a node's address, which SNAT also gives to its pods.
//! Invariant: the ACLs cover a whole switch and name only the exceptions, so a new pod is guarded before any write.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::address::ClusterSubnet;
use model::node::addresses::{
    BGP_PORT, FABRIC_UDP_PORTS, MANAGEMENT, NodeAddresses, aggregate, cover,
};
use model::{Family, Mac, NetworkName, Prefix};

use crate::cidr;
use crate::matches::{is_management, on_each_node, one_of};
use crate::policy::Protocol;
use crate::rows::{Acl, Direction, Verdict};
use crate::tiers::Rank;

/// The pods of a namespace are exempt if this label is `true`.
pub const EXEMPT_LABEL: &str = "noverlay.io/bgp-speaker";
/// Bounds the flows on each switch. Beyond it, the guard also covers the addresses between nodes.
const MAX_PREFIXES: usize = 512;
/// The same for the node subnets of one network and size.
const MAX_RANGES: usize = 128;

/// A BGP neighbor or listen range, with its TCP port.
pub type Peer = (Prefix, u16);

/// The guarded destinations.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Fabric {
    hosts: Vec<Prefix>,
    /// The peers that listen on another port than 179.
    other_ports: BTreeMap<u16, Vec<Prefix>>,
    /// The nodes' subnets, for their management ports.
    ranges: BTreeMap<NetworkName, Vec<ClusterSubnet>>,
}

impl Fabric {
    /// Collects the addresses of all nodes and peers.
    #[must_use]
    pub fn new(nodes: &[&NodeAddresses], peers: &[Peer]) -> Self {
        let mut subnets: BTreeMap<_, Vec<Prefix>> = BTreeMap::new();
        for (network, own) in nodes.iter().flat_map(|node| &node.subnets) {
            for subnet in own {
                subnets
                    .entry((network, subnet.bits()))
                    .or_default()
                    .push(*subnet);
            }
        }
        let mut fabric = Self::default();
        for ((network, host_len), all) in subnets {
            let ranges = cover(all, MAX_RANGES)
                .into_iter()
                .map(|cidr| ClusterSubnet { cidr, host_len });
            fabric
                .ranges
                .entry(network.clone())
                .or_default()
                .extend(ranges);
        }
        // A listen range may include pods, whose traffic among themselves has no node's address.
        // The widened ranges would also exclude peers between the subnets.
        let default = NetworkName::default_network();
        let pods = aggregate(
            nodes
                .iter()
                .flat_map(|node| node.subnets_of(&default))
                .copied(),
        );
        let mut hosts = Vec::from_iter(
            nodes
                .iter()
                .flat_map(|node| &node.host)
                .copied()
                .map(Prefix::host),
        );
        for (peer, port) in peers {
            let prefixes = cidr::subtract(*peer, &pods);
            if *port != BGP_PORT {
                fabric
                    .other_ports
                    .entry(*port)
                    .or_default()
                    .extend(&prefixes);
            }
            hosts.extend(prefixes);
        }
        for prefixes in fabric.other_ports.values_mut() {
            *prefixes = cover(std::mem::take(prefixes), MAX_PREFIXES);
        }
        fabric.hosts = cover(hosts, MAX_PREFIXES);
        fabric
    }

    /// The networks in which a node has a subnet.
    pub fn networks(&self) -> impl Iterator<Item = &NetworkName> {
        self.ranges.keys()
    }

    /// Those of the default network, and of one other.
    fn ranges(
        &self,
        network: Option<&NetworkName>,
    ) -> impl Iterator<Item = &ClusterSubnet> + Clone {
        let visible = self
            .ranges
            .iter()
            .filter(move |(name, _)| name.is_default() || Some(*name) == network);
        visible.flat_map(|(_, ranges)| ranges)
    }

    /// Whether the guard drops a pod's packets to this destination.
    #[must_use]
    pub fn drops(
        &self,
        network: &NetworkName,
        address: Prefix,
        protocol: Protocol,
        port: u16,
    ) -> bool {
        let has = |prefixes: &Vec<Prefix>| prefixes.iter().any(|prefix| prefix.contains(&address));
        let is_host = has(&self.hosts)
            || self
                .ranges(Some(network))
                .any(|range| is_management(range, address));
        match protocol {
            Protocol::Tcp => {
                is_host && port == BGP_PORT || self.other_ports.get(&port).is_some_and(has)
            }
            Protocol::Udp => is_host && FABRIC_UDP_PORTS.contains(&port),
            Protocol::Sctp => false,
        }
    }

    /// The ACLs of one switch. `group` contains its management port, which has the addresses `own`. Packets from the `trusted`
    /// MAC addresses pass. OVN cannot negate a match on ports, but port security binds each pod to its MAC address.
    #[must_use]
    pub fn acls(
        &self,
        (group, own): (&str, &[IpAddr]),
        network: Option<&NetworkName>,
        trusted: &BTreeSet<Mac>,
    ) -> BTreeSet<Acl> {
        let from = one_of("eth.src", other_macs(trusted)).unwrap_or_else(|| "0".to_owned());
        let mut acls = BTreeSet::new();
        // A first fragment has port 0 if Open vSwitch neither reassembles nor reads it.
        let mut drop = |direction, to: Option<String>, field: &str, ports: &[u16]| {
            acls.extend(
                to.zip(one_of(field, ports.iter().chain(&[0])))
                    .map(|(to, ports)| Acl {
                        direction,
                        verdict: Verdict::Ranked(Rank::FABRIC_GUARD),
                        matches: format!("{to} && !ip.later_frag && {ports} && {from}"),
                    }),
            );
        };
        // The broadcast address of a Layer 2 network is not known here.
        let broadcast = network
            .is_none()
            .then(|| format!("outport == @{group} && eth.bcast && ip4"));
        drop(Direction::Ingress, broadcast, "udp.dst", &FABRIC_UDP_PORTS);
        for family in Family::ALL {
            let field = format!("{}.dst", family.ovn_protocol());
            let in_family = |prefix: &Prefix| prefix.family() == family;
            let hosts = self
                .hosts
                .iter()
                .copied()
                .chain(own.iter().copied().map(Prefix::host));
            let ranges = || self.ranges(network).filter(|range| in_family(&range.cidr));
            let management = on_each_node(ranges(), MANAGEMENT);
            let hosts = one_of(
                &field,
                hosts
                    .filter(in_family)
                    .map(|prefix| prefix.to_string())
                    .chain(management),
            );
            let on_link = match family {
                Family::V4 => one_of(
                    &field,
                    on_each_node(ranges(), u128::MAX)
                        .into_iter()
                        .chain(["224.0.0.0/3".to_owned()]),
                ),
                Family::V6 => one_of(&field, ["fe80::/10", "ff00::/8"]),
            };
            let on_link = on_link.map(|to| format!("outport == @{group} && {to}"));
            for (direction, to) in [(Direction::Egress, hosts), (Direction::Ingress, on_link)] {
                drop(direction, to.clone(), "tcp.dst", &[BGP_PORT]);
                drop(direction, to, "udp.dst", &FABRIC_UDP_PORTS);
            }
            for (port, peers) in &self.other_ports {
                drop(
                    Direction::Egress,
                    one_of(&field, peers.iter().copied().filter(in_family)),
                    "tcp.dst",
                    &[*port],
                );
            }
        }
        acls
    }
}

/// Masked values for all other MAC addresses. OVN would expand `!=` into a cross product.
fn other_macs(macs: &BTreeSet<Mac>) -> Vec<String> {
    let text = |bits: u64| {
        let [_, _, bytes @ ..] = bits.to_be_bytes();
        Mac(bytes)
    };
    let numbers = macs.iter().map(|mac| {
        mac.0
            .iter()
            .fold(0, |bits, byte| bits << 8 | u64::from(*byte))
    });
    let prefixes = BTreeSet::from_iter(
        numbers.flat_map(|mac| (0..48).map(move |shift| (shift, mac >> shift))),
    );
    let siblings = prefixes.iter().map(|(shift, bits)| (*shift, bits ^ 1));
    let others = BTreeSet::from_iter(siblings.chain([(47, 0), (47, 1)]));
    let value =
        |(shift, bits): &(u32, u64)| format!("{}/{}", text(bits << shift), text(u64::MAX << shift));
    others.difference(&prefixes).map(value).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fabric(count: u128, peers: &[(&str, u16)]) -> Fabric {
        let [hosts, pods] =
            ["172.16.0.0/12", "10.0.0.0/10"].map(|text| text.parse::<Prefix>().unwrap());
        let nodes = Vec::from_iter((0..count).map(|index| {
            let mut node = NodeAddresses::default();
            node.host.extend(hosts.nth(index * 7 + 1));
            node.subnets.insert(
                NetworkName::default_network(),
                vec![pods.subnet(index, 24).unwrap()],
            );
            node
        }));
        let peers = peers
            .iter()
            .map(|(text, port)| (text.parse().unwrap(), *port));
        Fabric::new(&Vec::from_iter(&nodes), &Vec::from_iter(peers))
    }

    #[test]
    fn only_the_fabric_ports_of_nodes_and_peers_are_guarded() {
        let fabric = fabric(2, &[("192.0.2.1/32", 1179), ("10.0.0.0/8", 179)]);
        for (address, protocol, port, expected) in [
            ("172.16.0.8", Protocol::Tcp, 179, true),
            ("172.16.0.8", Protocol::Udp, 179, false),
            ("172.16.0.8", Protocol::Tcp, 1179, false),
            ("172.16.0.9", Protocol::Tcp, 179, false),
            ("10.0.1.2", Protocol::Udp, 6081, true),
            ("10.0.1.3", Protocol::Udp, 6081, false),
            ("10.200.0.1", Protocol::Tcp, 179, true),
            ("192.0.2.1", Protocol::Tcp, 1179, true),
            ("192.0.2.1", Protocol::Udp, 3784, true),
        ] {
            let to = Prefix::host(address.parse().unwrap());
            assert_eq!(
                fabric.drops(&"tenant".into(), to, protocol, port),
                expected,
                "{address} {port}"
            );
        }
    }

    #[test]
    fn acls_stay_small_with_5000_nodes() {
        let acls = fabric(5000, &[]).acls(("group", &[]), None, &BTreeSet::new());
        assert_eq!(acls.len(), 7);
        assert!(
            acls.iter()
                .all(|acl| acl.matches.split(',').count() < MAX_PREFIXES + 20)
        );
    }

    #[test]
    fn scattered_subnets_need_few_ranges() {
        let pods: Prefix = "10.0.0.0/8".parse().unwrap();
        let subnets = Vec::from_iter((0..5000).map(|index| pods.subnet(index * 3, 24).unwrap()));
        let (mut node, network) = (NodeAddresses::default(), NetworkName::default_network());
        node.subnets.insert(network.clone(), subnets.clone());
        let fabric = Fabric::new(&[&node], &[("10.0.1.9/32".parse().unwrap(), 179)]);
        assert!(fabric.ranges(None).count() <= MAX_RANGES);
        let drops = |ip: IpAddr| fabric.drops(&network, Prefix::host(ip), Protocol::Tcp, 179);
        assert!(drops("10.0.1.9".parse().unwrap()));
        for subnet in subnets {
            assert!(drops(subnet.nth(2).unwrap()) && !drops(subnet.nth(3).unwrap()));
        }
    }

    #[test]
    fn every_source_but_the_trusted_ones_matches() {
        let mac = |last| Mac([0x0a, 0x58, 10, 0, 0, last]);
        for trusted in [BTreeSet::new(), [1, 2, 3, 77].map(mac).into()] {
            let values = other_macs(&trusted);
            for source in (0..=255).map(mac).chain([Mac([0xfe; 6]), Mac([0; 6])]) {
                let matches = values.iter().any(|text| {
                    let [value, mask] =
                        [&text[..17], &text[18..]].map(|part| part.parse::<Mac>().unwrap().0);
                    (0..6).all(|index| source.0[index] & mask[index] == value[index])
                });
                assert_eq!(matches, !trusted.contains(&source), "{source}");
            }
        }
    }
}
