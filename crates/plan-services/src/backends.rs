//! Selects the endpoints that receive a port's traffic.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use model::address::{Family, Prefix};
use pod_network::NodeNetwork;

use crate::input::{Endpoint, Port, Slice, TrafficPolicy};
use crate::plan::Inputs;

pub(crate) type Backends = BTreeSet<SocketAddr>;

/// The backends of one port in one family.
#[derive(Debug)]
pub(crate) struct Selection {
    pub(crate) cluster: Backends,
    pub(crate) local: Backends,
}

impl Selection {
    pub(crate) fn new(
        inputs: &Inputs<'_>,
        network: &NodeNetwork,
        port: &Port,
        family: Family,
    ) -> Self {
        Self::among(inputs.slices, port, family, |endpoint| {
            address(inputs, network, endpoint)
        })
    }

    fn among(
        slices: &[&Slice],
        port: &Port,
        family: Family,
        address: impl Fn(&Endpoint) -> Option<IpAddr>,
    ) -> Self {
        let mut all = Vec::new();
        for slice in slices {
            let mut ports = slice.ports.iter();
            let Some(target) = ports.find(|p| p.name == port.name && p.protocol == port.protocol)
            else {
                continue;
            };
            let endpoints = slice.endpoints.iter();
            for endpoint in endpoints.filter(|endpoint| Family::of(endpoint.ip) == family) {
                let ip = address(endpoint);
                all.extend(ip.map(|ip| (SocketAddr::new(ip, target.port), endpoint)));
            }
        }
        Self {
            cluster: usable(all.iter()),
            local: usable(all.iter().filter(|(_, endpoint)| endpoint.local)),
        }
    }

    pub(crate) fn of(&self, policy: TrafficPolicy) -> &Backends {
        match policy {
            TrafficPolicy::Cluster => &self.cluster,
            TrafficPolicy::Local => &self.local,
        }
    }
}

/// The backends that a plan gives one port. `address` returns an endpoint's address on the Service's network.
#[must_use]
pub fn select_backends(
    slices: &[&Slice],
    port: &Port,
    family: Family,
    policy: TrafficPolicy,
    address: impl Fn(&Endpoint) -> Option<IpAddr>,
) -> BTreeSet<SocketAddr> {
    Selection::among(slices, port, family, address)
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
fn address(inputs: &Inputs<'_>, network: &NodeNetwork, endpoint: &Endpoint) -> Option<IpAddr> {
    let network = &network.network;
    let Some(pod) = endpoint.pod.as_ref().filter(|_| !network.name.is_default()) else {
        return Some(endpoint.ip);
    };
    let mut addresses = (inputs.pod_addresses)(pod).into_iter();
    addresses
        .find(|ip| Family::of(*ip) == Family::of(endpoint.ip) && network.holds(&Prefix::host(*ip)))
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
