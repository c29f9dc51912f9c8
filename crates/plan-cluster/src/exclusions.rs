//! The nodes that cannot take part in a network, and why.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::node::{Fact, HOSTNAME_LABEL, Node};
use model::prefixes::PrefixMap;
use model::{NetworkName, NodeName, Prefix};

use crate::ranges::Ranges;
use crate::world::World;

impl World {
    /// Nodes by age: the smaller node id, then the name.
    fn by_age(&self) -> Vec<&Node> {
        let mut nodes: Vec<&Node> = self.nodes.values().collect();
        nodes.sort_by_key(|n| (n.node_id.known().copied().unwrap_or(u32::MAX), &n.name));
        nodes
    }

    /// Nodes that cannot take part in anything, with the reason: no usable InternalIP, an address or a hostname label that an
    /// elder node has too, a malformed annotation.
    fn unfit_beside(&self, misplaced: &Misplaced) -> BTreeMap<NodeName, String> {
        let mut out = BTreeMap::new();
        let mut seen = Seen::default();
        // A label that is a node's own name is that node's, however old others are.
        for node in self.nodes.values() {
            if node.hostname_label() == Some(node.name.as_str()) {
                seen.hostnames.insert(node.name.as_str(), &node.name);
            }
        }
        let nowhere = self.nowhere(misplaced);
        for node in self.by_age() {
            if let Some(reason) = unfit(node, &seen) {
                out.insert(node.name.clone(), reason);
                continue;
            }
            // Whoever takes part in nothing keeps its address and its label from nobody.
            if nowhere.contains(&node.name) {
                continue;
            }
            seen.addresses
                .extend(node.internal_ips.iter().map(|ip| (*ip, &node.name)));
            if let Some(hostname) = node.hostname_label() {
                seen.hostnames.insert(hostname, &node.name);
            }
        }
        out
    }

    /// For each network the nodes that cannot take part in it whatever else is true of them.
    fn misplaced(&self, ranges: &BTreeMap<&NetworkName, Ranges>) -> Misplaced {
        let nodes = self.by_age();
        let networks = self.networks.keys().map(|network| {
            let none = BTreeMap::new();
            let out = self.excluded_from((network, &nodes), ranges, none);
            (network.clone(), out)
        });
        networks.collect()
    }

    /// Nodes whose subnets are misplaced in every network that they have any of.
    fn nowhere(&self, misplaced: &Misplaced) -> BTreeSet<NodeName> {
        let is_nowhere = |node: &&Node| {
            let has = |network: &NetworkName| self.subnets(node, network).is_some();
            let mut own = misplaced.iter().filter(|(name, _)| has(name)).peekable();
            own.peek().is_some() && own.all(|(_, out)| out.contains_key(&node.name))
        };
        let nodes = self.nodes.values().filter(is_nowhere);
        nodes.map(|node| node.name.clone()).collect()
    }

    /// Of nodes by age.
    fn excluded_from(
        &self,
        (network, nodes): (&NetworkName, &[&Node]),
        ranges: &BTreeMap<&NetworkName, Ranges>,
        mut out: BTreeMap<NodeName, String>,
    ) -> BTreeMap<NodeName, String> {
        let Some(ranges) = ranges.get(network) else {
            return out;
        };
        let mut seen: PrefixMap<&NodeName> = PrefixMap::default();
        for node in nodes {
            let own = self.subnets(node, network).unwrap_or_default();
            if !out.contains_key(&node.name)
                && let Some(reason) = misplaced(own, ranges, &seen)
            {
                out.insert(node.name.clone(), reason);
            }
            // Its pods have their addresses all the same. What is wider than one node's share is not believed: it would
            // leave out everybody.
            let is_out = out.contains_key(&node.name);
            for subnet in own {
                if !is_out || ranges.is_within_one_share(subnet) {
                    seen.insert(*subnet, &node.name);
                }
            }
        }
        out
    }

    /// Who cannot take part in what, by ranges that are known.
    pub(crate) fn exclusions(&self, ranges: &BTreeMap<&NetworkName, Ranges>) -> Exclusions {
        let misplaced = self.misplaced(ranges);
        let unfit = self.unfit_beside(&misplaced);
        // Who is unfit may free a place for who is not.
        if unfit.is_empty() {
            return Exclusions {
                by_network: misplaced,
                unfit,
            };
        }
        let nodes = self.by_age();
        let of = |name: &NetworkName| {
            let excluded = self.excluded_from((name, &nodes), ranges, unfit.clone());
            (name.clone(), excluded)
        };
        Exclusions {
            by_network: self.networks.keys().map(of).collect(),
            unfit,
        }
    }
}

/// By network the nodes that cannot take part in it, each with the reason.
type Misplaced = BTreeMap<NetworkName, BTreeMap<NodeName, String>>;

/// Who cannot take part in what, each with the reason.
#[derive(Debug, Default)]
pub(crate) struct Exclusions {
    /// In anything.
    pub(crate) unfit: BTreeMap<NodeName, String>,
    /// In a network, those of `unfit` among them.
    pub(crate) by_network: BTreeMap<NetworkName, BTreeMap<NodeName, String>>,
}

fn unfit(node: &Node, seen: &Seen<'_>) -> Option<String> {
    if let Some(bad) = node.bad_addresses.first() {
        return Some(format!("InternalIP {bad:?} is not an IP address"));
    }
    if node.internal_ips.is_empty() {
        return Some("it has no InternalIP in status.addresses".to_owned());
    }
    if let Some(ip) = node.internal_ip_of_pods() {
        return Some(format!(
            "its InternalIP {ip} is a pod address; set the kubelet's --node-ip"
        ));
    }
    let mut addresses = node.internal_ips.iter();
    if let Some((ip, other)) = addresses.find_map(|ip| seen.addresses.get(ip).map(|n| (ip, n))) {
        return Some(format!("its InternalIP {ip} is also used by node {other}"));
    }
    let Some(hostname) = node.hostname_label() else {
        return Some(format!(
            "it has no label {HOSTNAME_LABEL}, which its FRRConfiguration needs to select it"
        ));
    };
    if let Some(other) = seen.hostnames.get(hostname).filter(|n| **n != &node.name) {
        return Some(format!(
            "its label {HOSTNAME_LABEL} = {hostname:?} is also used by node {other}, so it would load that node's FRRConfiguration"
        ));
    }
    if let Fact::Malformed(why) = &node.subnets {
        return Some(why.clone());
    }
    if let Fact::Malformed(why) = &node.node_id {
        return Some(why.clone());
    }
    None
}

/// Why a node's subnets of a network are not its own to have.
fn misplaced(own: &[Prefix], ranges: &Ranges, seen: &PrefixMap<&NodeName>) -> Option<String> {
    if let Some(bad) = own.iter().find(|s| !ranges.has(s)) {
        let mut around = ranges.list.iter();
        return Some(
            match around.find(|range| range.cidr.contains(bad) || bad.contains(&range.cidr)) {
                None => format!("its subnet {bad} is outside the cluster subnets"),
                Some(range) => format!(
                    "its subnet {bad} has the wrong size for a node subnet of cluster subnet {}; allowed: a /{}",
                    range.cidr, range.host_len
                ),
            },
        );
    }
    own.iter()
        .find_map(|s| seen.overlapping(s).map(|(o, n)| (s, o, n)))
        .map(|(s, o, n)| format!("its subnet {s} overlaps {o} of node {n}"))
}

/// What elder nodes have.
#[derive(Default)]
struct Seen<'a> {
    addresses: BTreeMap<IpAddr, &'a NodeName>,
    hostnames: BTreeMap<&'a str, &'a NodeName>,
}
