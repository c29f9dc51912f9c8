//! Gives each node an address of each VTEP, and decides the VTEPs' condition `Accepted`.
//!
//! Invariant: a change of `spec.cidrs` can replace a node's address, but never only removes it. A node without one affects no other.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use model::evpn::{Addresses, Evpn, NodeVteps, Vtep};
use model::intent::Condition;
use model::node::Node;
use model::{Family, NodeName, Prefix};

use crate::world::World;

const FAILED: &str = "AllocationFailed";
/// A message names at most this many nodes.
const NAMED: usize = 10;

/// The plan of all VTEPs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Vteps {
    /// `Accepted`, by VTEP.
    pub conditions: BTreeMap<String, Condition>,
    /// The Nodes whose annotation must change.
    pub changes: BTreeMap<NodeName, Addresses>,
    /// The VTEPs that networks can use, with only their IPv4 ranges.
    pub(crate) usable: BTreeMap<String, Vtep>,
    /// The valid addresses that the Nodes already record.
    recorded: BTreeMap<String, BTreeMap<NodeName, Ipv4Addr>>,
}

/// A node, as one VTEP sees it.
struct Host<'a> {
    name: &'a NodeName,
    /// The recorded address, if it is in the VTEP's ranges.
    recorded: Option<Ipv4Addr>,
    /// The recorded address, if it is outside those ranges and still usable.
    outside: Option<Ipv4Addr>,
    /// Those in the VTEP's ranges.
    addresses: Vec<Ipv4Addr>,
}

impl Host<'_> {
    fn failure(&self, why: &str) -> String {
        let kept = self.outside.map(|ip| format!(", so it keeps {ip}"));
        format!("node {} {why}{}", self.name, kept.unwrap_or_default())
    }
}

fn ipv4(address: IpAddr) -> Option<Ipv4Addr> {
    match address {
        IpAddr::V4(address) => Some(address),
        IpAddr::V6(_) => None,
    }
}

impl Vteps {
    /// Plans the objects for the world's nodes.
    #[must_use]
    pub fn plan(
        world: &World,
        objects: BTreeMap<String, Vtep>,
        nodes: &BTreeMap<NodeName, NodeVteps>,
    ) -> Self {
        let (mut plan, mut wanted) = (Self::default(), BTreeMap::<&NodeName, Addresses>::new());
        let is_running =
            |name: &String| nodes.values().any(|node| node.recorded.contains_key(name));
        let mut objects = Vec::from_iter(objects);
        objects.sort_by_cached_key(|(name, vtep)| (!is_running(name), vtep.created));
        for (name, mut vtep) in objects {
            let refusal = plan.refusal(world, &vtep);
            vtep.cidrs.retain(|cidr| cidr.family() == Family::V4);
            let mut failures = Vec::new();
            // A range that is refused stops only new allocations.
            if refusal.is_none() || is_running(&name) {
                let hosts = hosts(world, nodes, &name, &vtep);
                let mut recorded = BTreeMap::new();
                for (host, result) in hosts.iter().zip(assign(&hosts, &vtep)) {
                    failures.extend(result.as_ref().err().map(|why| host.failure(why)));
                    let is_allowed = |ip: &_| refusal.is_none() || host.recorded == Some(*ip);
                    let Some(address) = result.ok().filter(is_allowed).or(host.outside) else {
                        continue;
                    };
                    if host.recorded.or(host.outside) == Some(address) {
                        recorded.insert(host.name.clone(), address);
                    }
                    let of_node = wanted.entry(host.name).or_default();
                    of_node.insert(name.clone(), address);
                }
                let previous = previous_settings(world, &name);
                keep_ranges(&mut vtep, previous, refusal.is_some(), &recorded);
                plan.recorded.insert(name.clone(), recorded);
                plan.usable.insert(name.clone(), vtep);
            }
            plan.conditions.insert(name, accepted(refusal, failures));
        }
        for name in world.nodes.keys() {
            let addresses = wanted.remove(name).unwrap_or_default();
            if nodes
                .get(name)
                .map_or(!addresses.is_empty(), |node| node.recorded != addresses)
            {
                plan.changes.insert(name.clone(), addresses);
            }
        }
        plan
    }

    pub(crate) fn address(&self, vtep: &str, node: &NodeName) -> Option<Ipv4Addr> {
        self.recorded.get(vtep)?.get(node).copied()
    }

    fn refusal(&self, world: &World, vtep: &Vtep) -> Option<(&'static str, String)> {
        if let Some(error) = &vtep.error {
            return Some((FAILED, error.clone()));
        }
        if let Some(cidr) = vtep.cidrs.iter().find(|cidr| cidr.family() == Family::V6) {
            return Some((
                "EVPNIPv6NotSupported",
                format!(
                    "spec.cidrs has {cidr}; allowed: IPv4 ranges, which also carry IPv6 pod traffic"
                ),
            ));
        }
        let others = self.usable.iter().flat_map(|(name, other)| {
            other
                .cidrs
                .iter()
                .map(move |cidr| (format!("a range of VTEP {name}"), *cidr))
        });
        let default = world.default_network();
        let pods = default
            .into_iter()
            .flat_map(model::Network::prefixes)
            .map(|cidr| ("a subnet of the default network".to_owned(), cidr));
        // The join subnet never reaches the host, and OVN-Kubernetes' examples use a part of it.
        let reserved = world
            .reserved
            .iter()
            .filter(|(_, cidr)| default.is_none_or(|network| !network.join_subnets.contains(cidr)));
        // Other hosts of a node's segment may have any of its addresses.
        let links = world
            .nodes
            .values()
            .filter(|_| vtep.is_managed)
            .flat_map(|node| {
                let subnets = node
                    .host_cidrs
                    .known()
                    .into_iter()
                    .flatten()
                    .filter(|own| own.len < 32)
                    .map(|own| own.subnet());
                subnets
                    .chain(node.internal_ips.iter().copied().map(Prefix::host))
                    .map(|cidr| (format!("which has an address of node {}", node.name), cidr))
            });
        others
            .chain(pods)
            .chain(reserved.cloned())
            .chain(links)
            .find_map(|(what, other)| {
                let cidr = vtep.cidrs.iter().find(|cidr| cidr.overlaps(&other))?;
                Some((
                    "CIDROverlap",
                    format!("spec.cidrs {cidr} overlaps {other}, {what}; allowed: an unused range"),
                ))
            })
    }
}

/// The VTEP's settings in effect, which its networks' NetworkAttachmentDefinitions record.
fn previous_settings(world: &World, name: &str) -> Option<Evpn> {
    let owned = world.attachments.values().filter(|own| own.owner.is_some());
    owned
        .filter_map(|attachment| Evpn::of(&attachment.annotations))
        .find(|evpn| evpn.vtep == name && !evpn.cidrs.is_empty())
}

/// Nodes accept routes to each other only from these ranges, so the ranges must cover every address in use.
fn keep_ranges(
    vtep: &mut Vtep,
    previous: Option<Evpn>,
    is_refused: bool,
    in_use: &BTreeMap<NodeName, Ipv4Addr>,
) {
    if let Some(previous) = previous.as_ref().filter(|_| is_refused) {
        vtep.is_managed = previous.is_managed;
        vtep.cidrs.clone_from(&previous.cidrs);
    }
    let previous = previous.unwrap_or_default().cidrs;
    for ip in in_use.values().copied().map(IpAddr::V4) {
        let covering = |all: &[Prefix]| all.iter().copied().find(|cidr| cidr.contains_ip(ip));
        if covering(&vtep.cidrs).is_none() {
            vtep.cidrs
                .push(covering(&previous).unwrap_or_else(|| Prefix::host(ip)));
        }
    }
}

/// The oldest node comes first.
fn hosts<'a>(
    world: &'a World,
    nodes: &BTreeMap<NodeName, NodeVteps>,
    name: &str,
    vtep: &Vtep,
) -> Vec<Host<'a>> {
    let is_inside = |ip: &Ipv4Addr| vtep.cidrs.iter().any(|cidr| cidr.contains_ip((*ip).into()));
    let mut all: Vec<&Node> = world.nodes.values().collect();
    all.sort_by_key(|node| node.node_id.known().copied().unwrap_or(u32::MAX));
    let host = |node: &'a Node| {
        let (mut addresses, extra) = (node.own_addresses(), nodes.get(&node.name));
        addresses.extend(extra.iter().flat_map(|extra| &extra.other_addresses));
        let recorded = extra.and_then(|extra| extra.recorded.get(name)).copied();
        let is_usable = |ip: &Ipv4Addr| {
            vtep.error.is_some() || !vtep.is_managed && addresses.contains(&IpAddr::V4(*ip))
        };
        Host {
            name: &node.name,
            recorded: recorded.filter(is_inside),
            outside: recorded.filter(|ip| !is_inside(ip) && is_usable(ip)),
            addresses: addresses
                .into_iter()
                .filter_map(ipv4)
                .filter(is_inside)
                .collect(),
        }
    };
    all.into_iter().map(host).collect()
}

fn assign(hosts: &[Host<'_>], vtep: &Vtep) -> Vec<Result<Ipv4Addr, String>> {
    let mut owners: BTreeMap<Ipv4Addr, &NodeName> = BTreeMap::new();
    for host in hosts {
        if let Some(address) = host
            .recorded
            .filter(|ip| vtep.is_managed || host.addresses.contains(ip))
        {
            owners.entry(address).or_insert(host.name);
        }
    }
    let mut used = BTreeSet::from_iter(
        hosts
            .iter()
            .flat_map(|host| host.addresses.iter().copied().chain(host.recorded)),
    );
    let all = vtep
        .cidrs
        .iter()
        .flat_map(|cidr| (u128::from(cidr.bits() < 31)..).map_while(|offset| cidr.nth(offset)));
    let mut free = all.filter_map(ipv4).filter(|ip| used.insert(*ip));
    let mut results = Vec::new();
    for host in hosts {
        let kept = host
            .recorded
            .filter(|ip| owners.get(ip) == Some(&host.name));
        results.push(match (kept, host.addresses.as_slice()) {
            (Some(address), _) => Ok(address),
            (None, [only]) if *owners.entry(*only).or_insert(host.name) == host.name => Ok(*only),
            _ if vtep.is_managed => free
                .next()
                .ok_or_else(|| "has no address, because spec.cidrs is full".to_owned()),
            (None, []) => Err("has no address in spec.cidrs".to_owned()),
            (None, [only]) => Err(format!("has {only}, which another node has too")),
            (None, [first, second, ..]) => Err(format!(
                "has both {first} and {second}, but needs exactly one address in spec.cidrs"
            )),
        });
    }
    results
}

fn accepted(refusal: Option<(&'static str, String)>, mut failures: Vec<String>) -> Condition {
    if failures.len() > NAMED {
        let more = failures.split_off(NAMED).len();
        failures.push(format!("and {more} more"));
    }
    let problem = refusal.or_else(|| (!failures.is_empty()).then(|| (FAILED, failures.join("; "))));
    let status = problem.is_none();
    let (reason, message) =
        problem.unwrap_or_else(|| ("Allocated", "every node has an address".to_owned()));
    Condition {
        kind: "Accepted",
        status,
        reason: reason.to_owned(),
        message,
    }
    .fitted()
}
