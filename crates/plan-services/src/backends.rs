//! Selects the endpoints that receive a port's traffic.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::net::{IpAddr, SocketAddr};

use model::address::{Family, Prefix};
use model::node::addresses::MANAGEMENT;
use pod_network::NodeNetwork;

use crate::context::Inputs;
use crate::input::{Endpoint, Hints, Port, Protocol, Slice, TrafficPolicy};
use crate::limits::{DATAPATH_HASH_BACKENDS, MAX_SLICE_ENTRIES};

pub(crate) type Backends = BTreeSet<SocketAddr>;

/// The backends of one port in one family.
#[derive(Debug, Clone)]
pub(crate) struct Selection {
    pub(crate) cluster: Backends,
    pub(crate) local: Backends,
}

/// A Service's EndpointSlices and target ports, by the name and protocol of its ports.
pub(crate) struct Targets<'a> {
    by_port: BTreeMap<(&'a str, Protocol), Vec<(&'a Slice, u16)>>,
    /// The combinations of port and endpoint. Those beyond [`MAX_SLICE_ENTRIES`] are ignored.
    pub(crate) entries: usize,
}

impl<'a> Targets<'a> {
    pub(crate) fn new(slices: &[&'a Slice]) -> Self {
        let (mut by_port, mut entries) = (BTreeMap::<_, Vec<_>>::new(), 0_usize);
        for slice in slices.iter().filter(|slice| !slice.endpoints.is_empty()) {
            for port in &slice.ports {
                entries = entries.saturating_add(slice.endpoints.len());
                if entries <= MAX_SLICE_ENTRIES {
                    by_port
                        .entry((&*port.name, port.protocol))
                        .or_default()
                        .push((*slice, port.port));
                }
            }
        }
        Self { by_port, entries }
    }

    fn endpoints(
        &self,
        port: &Port,
        family: Family,
        address: impl Fn(&Endpoint) -> Option<IpAddr>,
    ) -> Vec<(SocketAddr, &'a Endpoint)> {
        let mut all = Vec::new();
        for (slice, target) in self
            .by_port
            .get(&(&*port.name, port.protocol))
            .into_iter()
            .flatten()
        {
            let endpoints = slice.endpoints.iter();
            for endpoint in endpoints.filter(|endpoint| Family::of(endpoint.ip) == family) {
                all.extend(address(endpoint).map(|ip| (SocketAddr::new(ip, *target), endpoint)));
            }
        }
        all
    }

    /// The backends that each node has for a `Local` policy.
    pub(crate) fn by_node(
        &self,
        port: &Port,
        family: Family,
        node_of: impl Fn(IpAddr) -> Option<usize>,
        address: impl Fn(&Endpoint) -> Option<IpAddr>,
    ) -> BTreeMap<usize, Backends> {
        let mut nodes: BTreeMap<usize, Vec<_>> = BTreeMap::new();
        for (backend, endpoint) in self.endpoints(port, family, address) {
            if let Some(node) = node_of(endpoint.ip) {
                nodes.entry(node).or_default().push((backend, endpoint));
            }
        }
        nodes
            .into_iter()
            .map(|(node, own)| (node, usable(own.iter())))
            .collect()
    }

    pub(crate) fn select(
        &self,
        port: &Port,
        family: Family,
        zone: Option<&str>,
        address: impl Fn(&Endpoint) -> Option<IpAddr>,
    ) -> Selection {
        let all = self.endpoints(port, family, address);
        let in_zone = |hints: &Hints| {
            let zone = zone.filter(|_| !hints.zones.is_empty())?;
            Some(hints.zones.iter().any(|hinted| **hinted == *zone))
        };
        let near = hinted(&all, |hints| hints.for_node).or_else(|| hinted(&all, in_zone));
        Selection {
            cluster: near.unwrap_or_else(|| usable(all.iter())),
            local: usable(all.iter().filter(|(_, endpoint)| endpoint.local)),
        }
    }
}

/// The ready endpoints that one kind of hint assigns to this node. `None` if there are none, or if one lacks that kind of hint.
fn hinted(
    all: &[(SocketAddr, &Endpoint)],
    is_assigned: impl Fn(&Hints) -> Option<bool>,
) -> Option<Backends> {
    let mut chosen = Backends::new();
    for (address, endpoint) in all.iter().filter(|(_, endpoint)| endpoint.ready) {
        if is_assigned(endpoint.hints.as_deref()?)? {
            chosen.insert(*address);
        }
    }
    (!chosen.is_empty()).then_some(chosen)
}

/// Orders backends so that as many as possible keep their positions in `old`. Open vSwitch hashes a client to a position.
#[must_use]
pub fn keep_positions(old: &[SocketAddr], new: &BTreeSet<SocketAddr>) -> Vec<SocketAddr> {
    let mut unplaced = new.clone();
    let kept = Vec::from_iter((0..new.len()).map(|index| unplaced.take(old.get(index)?)));
    kept.into_iter()
        .filter_map(|backend| backend.or_else(|| unplaced.pop_first()))
        .collect()
}

impl Selection {
    /// Keeps as many cluster-wide backends as the datapath can choose from without an upcall for each connection.
    ///
    /// The backends form a ring, on which the nodes' windows are evenly spaced. So each backend serves equally many nodes.
    pub(crate) fn keep_window(&mut self, nodes: &BTreeSet<IpAddr>, own: &[IpAddr]) {
        if self.cluster.len() <= DATAPATH_HASH_BACKENDS {
            return;
        }
        let Some(own) = own.iter().filter(|ip| nodes.contains(ip)).min() else {
            return;
        };
        let nodes = nodes.iter().filter(|ip| ip.is_ipv4() == own.is_ipv4());
        let mut ring = Vec::from_iter(std::mem::take(&mut self.cluster));
        // The nodes of a zone or pool have adjacent addresses, and must not get adjacent windows.
        let hash = |ip: &IpAddr| BuildHasherDefault::<DefaultHasher>::default().hash_one(ip);
        ring.sort_by_cached_key(|backend| hash(&backend.ip()));
        let start =
            nodes.clone().filter(|ip| hash(ip) < hash(own)).count() * ring.len() / nodes.count();
        self.cluster
            .extend(ring.iter().cycle().skip(start).take(DATAPATH_HASH_BACKENDS));
    }

    /// Keeps at most `limit` backends. Each node keeps other ones, so all endpoints get traffic. Returns whether any were dropped.
    pub(crate) fn truncate(&mut self, limit: usize, node: &str) -> bool {
        let mut dropped = false;
        for backends in [&mut self.cluster, &mut self.local] {
            if backends.len() > limit {
                let mut ranked = Vec::from_iter(std::mem::take(backends));
                ranked.sort_by_cached_key(|backend| {
                    BuildHasherDefault::<DefaultHasher>::default().hash_one((node, backend.ip()))
                });
                backends.extend(ranked.into_iter().take(limit));
                dropped = true;
            }
        }
        dropped
    }

    pub(crate) fn of(&self, policy: TrafficPolicy) -> &Backends {
        match policy {
            TrafficPolicy::Cluster => &self.cluster,
            TrafficPolicy::Local => &self.local,
        }
    }
}

/// The backends that a plan gives one port on a node that may have a zone. `address` returns an endpoint's address on the
/// Service's network.
#[must_use]
pub fn select_backends_in_zone(
    slices: &[&Slice],
    port: &Port,
    family: Family,
    (policy, zone): (TrafficPolicy, Option<&str>),
    address: impl Fn(&Endpoint) -> Option<IpAddr>,
) -> BTreeSet<SocketAddr> {
    Targets::new(slices)
        .select(port, family, zone, address)
        .of(policy)
        .clone()
}

/// The ready endpoints, or the terminating ones if none is ready.
fn usable<'a>(endpoints: impl Iterator<Item = &'a (SocketAddr, &'a Endpoint)> + Clone) -> Backends {
    let any_ready = endpoints.clone().any(|(_, endpoint)| endpoint.ready);
    let chosen = endpoints.filter(|(_, endpoint)| endpoint.ready == any_ready);
    chosen.map(|(address, _)| *address).collect()
}

/// An endpoint's address on the Service's network. EndpointSlices list pods by their addresses on the default network.
pub(crate) fn address(
    inputs: &Inputs<'_>,
    network: &NodeNetwork,
    endpoint: &Endpoint,
) -> Option<IpAddr> {
    let network = &network.network;
    let Some(pod) = endpoint.pod.as_ref().filter(|_| !network.name.is_default()) else {
        return Some(endpoint.ip);
    };
    let mut addresses = (inputs.pod_addresses)(pod).into_iter();
    addresses
        .find(|ip| Family::of(*ip) == Family::of(endpoint.ip) && network.holds(&Prefix::host(*ip)))
}

/// Whether an address is in the network, and is not that of a management port.
pub(crate) fn is_pod(network: &NodeNetwork, ip: IpAddr) -> bool {
    network.management.iter().all(|own| own.ip != ip)
        && network.network.subnets.iter().any(|range| {
            range.cidr.contains_ip(ip)
                && Prefix::new(ip, range.host_len)
                    .is_ok_and(|subnet| subnet.nth(MANAGEMENT) != Some(ip))
        })
}

/// The number of ready endpoints on this node. A dual-stack pod counts once.
pub(crate) fn local_ready(inputs: &Inputs<'_>, network: &NodeNetwork) -> usize {
    let count = |family: Family| {
        let endpoints = inputs.slices.iter().flat_map(|slice| &slice.endpoints);
        let ready = endpoints.filter(|e| e.ready && e.local && Family::of(e.ip) == family);
        let addresses = ready.filter_map(|endpoint| address(inputs, network, endpoint));
        addresses.collect::<BTreeSet<_>>().len()
    };
    count(Family::V4).max(count(Family::V6))
}
