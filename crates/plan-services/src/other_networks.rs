//! Balances a Service's external frontends on the switches of other networks if it has an endpoint that is not a pod.
//!
//! Otherwise, the host would translate them after the client's policies and EgressIP had missed the server that it really reaches.
//! Cluster IPs are left alone, because only `udn-allowed-default-services` opens those to other networks.

use std::net::IpAddr;

use model::{NetworkName, Prefix};
use pod_network::NodeNetwork;

use crate::balancers::Vips;
use crate::{Inputs, LoadBalancer, Placement, PodFilter, Role, backends};

/// A Service's state on the switches of other networks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct OtherNetworks {
    /// Each set of rows, and the networks that share it.
    pub load_balancers: Vec<(Vec<LoadBalancer>, Vec<NetworkName>)>,
    /// The ACLs of each network's switch.
    pub pod_filters: Vec<(NetworkName, PodFilter)>,
}

/// Returns `None` if all endpoints are pods of `network`. `own` are the Service's rows on that network.
pub(crate) fn plan(
    inputs: &Inputs<'_>,
    network: &NodeNetwork,
    own: &[LoadBalancer],
    filter: impl Fn(&NodeNetwork) -> PodFilter,
) -> Option<OtherNetworks> {
    let endpoints = inputs.slices.iter().flat_map(|slice| &slice.endpoints);
    let mut addresses =
        endpoints.filter_map(|endpoint| backends::address(inputs, network, endpoint));
    if addresses.all(|ip| backends::is_pod(network, ip)) {
        return None;
    }
    let mut all = OtherNetworks::default();
    for (name, other) in &inputs.networks.built {
        if *name == network.network.name {
            continue;
        }
        let rows = rows(inputs, [network, other], own);
        match all.load_balancers.iter_mut().find(|set| set.0 == rows) {
            Some((_, names)) => names.push(name.clone()),
            None => all.load_balancers.push((rows, vec![name.clone()])),
        }
        all.pod_filters.push((name.clone(), filter(other)));
    }
    Some(all)
}

fn rows(
    inputs: &Inputs<'_>,
    [network, other]: [&NodeNetwork; 2],
    own: &[LoadBalancer],
) -> Vec<LoadBalancer> {
    // An address in the client's network means one of that network's own pods.
    let is_in = |built: &NodeNetwork, ip: IpAddr| built.network.holds(&Prefix::host(ip));
    let is_internal = |ip: IpAddr| {
        let mut masquerade = inputs.networks.masquerade_subnets.iter();
        inputs.service.cluster_ips.contains(&ip) || masquerade.any(|range| range.contains_ip(ip))
    };
    let mut vips = Vips::new(inputs.service);
    for row in own {
        if row.role.placement() == Placement::Router {
            continue;
        }
        for (vip, backends) in &row.vips {
            if !is_internal(vip.ip()) && !is_in(other, vip.ip()) {
                let mut reachable = backends.clone();
                reachable.retain(|to| !is_in(network, to.ip()) && !is_in(other, to.ip()));
                vips.insert(row.protocol, Role::Switch, *vip, reachable);
            }
        }
    }
    vips.into_rows(inputs.key, inputs.networks)
}
