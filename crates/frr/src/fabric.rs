//! Finds the neighbors of the managed fabric that can share their filters.
//!
//! FRR's load time grows faster than the number of filters, and bgpd builds updates once per distinct outbound route-map.
//! Unlike joining a peer group, changing a neighbor's route-maps does not reset its session.
//!
//! Invariant: a neighbor that any other object configures or mentions keeps its own filters.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::{Asn, ObjectKey, hash};

use crate::config::{NeighborConfig, NodeConfig, Outgoing};

/// The prefix list of what a member of the fabric advertises.
pub const LIST: &str = "noverlay-announced";
/// The start of the names of shared filters.
pub const SHARED: &str = "noverlay-fabric-";
/// Generated route-map entries are numbered from 1, so this one comes last.
const ENTRY: u32 = 60_000;
/// With fewer nodes as neighbors, the filters cost little and keep the names that frr-k8s gives them.
const FEWEST: usize = 64;

/// The raw configuration of the object that makes a node with these addresses a neighbor of other nodes.
#[must_use]
pub fn peer_text(asn: Asn, addresses: &BTreeSet<IpAddr>) -> String {
    let mut out = String::new();
    for ip in addresses {
        out += &advertising_entry(&ip.to_string(), *ip);
    }
    out += &format!("router bgp {asn}\n");
    for ip in addresses {
        let family = if ip.is_ipv4() { "ipv4" } else { "ipv6" };
        out += &format!(
            " address-family {family} unicast\n  neighbor {ip} route-reflector-client\n exit-address-family\n"
        );
    }
    out + "exit\n"
}

pub(crate) fn advertising_entry(id: &str, neighbor: IpAddr) -> String {
    let ip = if neighbor.is_ipv4() { "ip" } else { "ipv6" };
    format!("route-map {id}-out permit {ENTRY}\n match {ip} address prefix-list {LIST}\nexit\n")
}

/// Neighbors of the default VRF, by the name stem of the filters that they share.
pub(crate) type Groups<'a> = BTreeMap<String, BTreeMap<IpAddr, &'a NeighborConfig>>;

/// Returns the configuration without the sharing neighbors and their raw text, and those neighbors.
pub(crate) fn split(config: &NodeConfig) -> (NodeConfig, Groups<'_>) {
    let (mut rest, mut groups) = (config.clone(), Groups::new());
    let objects = peer_objects(config);
    if objects.len() < FEWEST {
        return (rest, groups);
    }
    rest.raw.retain(|raw| !objects.contains_key(&raw.source));
    for router in rest
        .routers
        .iter_mut()
        .filter(|router| router.vrf.is_empty())
    {
        router.neighbors.retain(|neighbor| {
            let own = neighbor.sources.first().and_then(|key| objects.get(key));
            own.is_none_or(|own| own.values().all(|shared| shared.peer != neighbor.peer))
        });
    }
    for (ip, neighbor) in objects.into_values().flatten() {
        groups.entry(id(neighbor)).or_default().insert(ip, neighbor);
    }
    (rest, groups)
}

/// The name follows from the content, because the peer objects get a new network one after another.
fn id(neighbor: &NeighborConfig) -> String {
    let mut content = format!("{} {}", neighbor.families().as_str(), neighbor.receive.all);
    for range in &neighbor.receive.prefixes {
        content += &format!(" {} {:?} {:?}", range.prefix, range.ge, range.le);
    }
    format!("{SHARED}{}", hash::short(&content))
}

/// The objects whose raw text is exactly [`peer_text`], and whose neighbors nothing else refers to.
fn peer_objects(config: &NodeConfig) -> BTreeMap<&ObjectKey, BTreeMap<IpAddr, &NeighborConfig>> {
    let Some(router) = config.routers.iter().find(|router| router.vrf.is_empty()) else {
        return BTreeMap::new();
    };
    let mut candidates: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
    let mut mentioned = BTreeSet::new();
    for neighbor in &router.neighbors {
        let Some((source, ip)) = neighbor.sources.first().zip(neighbor.peer.ip()) else {
            continue;
        };
        if neighbor.sources.len() == 1
            && neighbor.advertise == Outgoing::default()
            && !neighbor.session.dual_stack
            && neighbor.id("") == ip.to_string()
        {
            candidates.entry(source).or_default().insert(ip, neighbor);
        } else {
            mentioned.insert(ip);
        }
    }
    let mut objects = BTreeMap::new();
    for raw in &config.raw {
        match candidates.remove(&raw.source) {
            Some(own) if raw.config == peer_text(router.asn, &own.keys().copied().collect()) => {
                objects.insert(&raw.source, own);
            }
            _ => {
                let words = raw.config.split(|c: char| c.is_whitespace() || c == '-');
                mentioned.extend(words.filter_map(|word| word.parse::<IpAddr>().ok()));
            }
        }
    }
    objects.retain(|_, own| own.keys().all(|ip| !mentioned.contains(ip)));
    objects
}
