//! `spec.loadBalancerSourceRanges`: the clients that a load-balancer IP admits.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::address::{Family, Prefix};
use pod_network::{Networks, NodeNetwork};

use crate::host::Exposure;

/// The matches of the ACLs that apply the ranges to this node's pods, before load balancing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PodFilter {
    /// The restricted frontends.
    pub drop: Option<String>,
    /// The exceptions.
    pub allow: Option<String>,
}

impl PodFilter {
    pub(crate) fn or(self, other: &Self) -> Self {
        Self {
            drop: any(self.drop.into_iter().chain(other.drop.clone())),
            allow: any(self.allow.into_iter().chain(other.allow.clone())),
        }
    }
}

/// The ranges for one address, without those that another one contains.
pub(crate) fn admitted(ranges: &[Prefix], ip: IpAddr, networks: &Networks) -> Box<[Prefix]> {
    let mut sorted: Vec<Prefix> = ranges.to_vec();
    sorted.retain(|range| range.family() == Family::of(ip));
    // A host that has the address also connects from it.
    let mut own = networks.bridge_addresses.iter();
    if own.any(|own| sorted.iter().any(|range| range.contains_ip(own.ip))) {
        sorted.push(Prefix::host(ip));
    }
    sorted.sort_by_key(|range| (range.network(), range.bits()));
    sorted.dedup_by(|later, earlier| earlier.contains(later));
    sorted.into()
}

pub(crate) fn pod_filter(exposures: &[Exposure], network: &NodeNetwork) -> PodFilter {
    let mut restricted: BTreeMap<_, BTreeSet<u16>> = BTreeMap::new();
    for Exposure {
        frontend, sources, ..
    } in exposures
    {
        if let Some(sources) = sources {
            let key = (frontend.ip, frontend.protocol.name(), sources);
            restricted.entry(key).or_default().insert(frontend.port);
        }
    }
    let (mut drop, mut allow) = (Vec::new(), Vec::new());
    for ((address, protocol, sources), ports) in restricted {
        let ip = Family::of(address).ovn_protocol();
        let to = format!(
            "{ip}.dst == {address} && {protocol}.dst == {{{}}}",
            list(ports)
        );
        let has_pods = |range: &&Prefix| network.subnets.iter().any(|own| own.overlaps(range));
        let pods = list(sources.iter().filter(has_pods));
        if !pods.is_empty() {
            allow.push(format!("({to} && {ip}.src == {{{pods}}})"));
        }
        drop.push(format!("({to})"));
    }
    PodFilter {
        drop: any(drop),
        allow: any(allow),
    }
}

pub(crate) fn any(terms: impl IntoIterator<Item = String>) -> Option<String> {
    let terms = Vec::from_iter(terms);
    (!terms.is_empty()).then(|| terms.join(" || "))
}

pub(crate) fn list(values: impl IntoIterator<Item = impl ToString>) -> String {
    Vec::from_iter(values.into_iter().map(|value| value.to_string())).join(", ")
}
