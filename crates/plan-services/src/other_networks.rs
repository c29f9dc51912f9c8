//! Closes a Service's external frontends to the pods of other networks if it has an endpoint that is not a pod.
//!
//! Their switches do not balance the Service, so their policies and EgressIPs would miss the host that they really reach.
//! Cluster IPs are left alone, because only `udn-allowed-default-services` opens those to other networks.

use std::collections::{BTreeMap, BTreeSet};

use model::node::addresses::aggregate;
use model::{NetworkName, Prefix, nb};
use pod_network::NodeNetwork;

use crate::sources::list;
use crate::{
    Cluster, Frontend, HostPlan, Inputs, NodePorts, PodFilter, Protocol, backends, node_ports,
};

/// The ACLs of each other network's switch.
pub type Filters = BTreeMap<NetworkName, PodFilter>;

type Closed = BTreeMap<(Prefix, Protocol), BTreeSet<u16>>;

/// Returns `None` if all endpoints are pods of `network`. Otherwise, the Service's plan also depends on all other frontends.
#[must_use]
pub fn filters(
    inputs: &Inputs<'_>,
    network: &NodeNetwork,
    (cluster, nodes): (&Cluster, &NodePorts),
    host: &HostPlan,
) -> Option<Filters> {
    let endpoints = inputs.slices.iter().flat_map(|slice| &slice.endpoints);
    let mut addresses =
        endpoints.filter_map(|endpoint| backends::address(inputs, network, endpoint));
    if addresses.all(|ip| backends::is_pod(network, ip)) {
        return None;
    }
    let mut closed = Closed::new();
    for exposure in &host.exposures {
        let Frontend { ip, protocol, port } = exposure.frontend;
        closed
            .entry((Prefix::host(ip), protocol))
            .or_default()
            .insert(port);
    }
    let prefixes: Vec<Prefix> = if nodes.is_excess(inputs.key) {
        nodes.cover.clone()
    } else {
        nodes.addresses.keys().copied().map(Prefix::host).collect()
    };
    for (family, protocol, port) in node_ports::ports(inputs.service) {
        for prefix in prefixes.iter().filter(|prefix| prefix.family() == family) {
            let ip = prefix.network();
            if !cluster.is_reserved(&Frontend { ip, protocol, port }) {
                closed.entry((*prefix, protocol)).or_default().insert(port);
            }
        }
    }
    let others = inputs
        .networks
        .built
        .iter()
        .filter(|(name, _)| **name != network.network.name);
    Some(
        others
            .map(|(name, other)| (name.clone(), filter(&closed, other)))
            .collect(),
    )
}

fn filter(closed: &Closed, network: &NodeNetwork) -> PodFilter {
    let mut groups: BTreeMap<_, Vec<Prefix>> = BTreeMap::new();
    for ((prefix, protocol), ports) in closed {
        // Such an address means one of that network's own pods.
        if !network.network.holds(prefix) {
            let key = (prefix.family().ovn_protocol(), protocol.name(), ports);
            groups.entry(key).or_default().push(*prefix);
        }
    }
    let terms = Vec::from_iter(groups.into_iter().map(|((ip, protocol, ports), prefixes)| {
        let (to, ports) = (list(aggregate(prefixes)), list(ports));
        format!("({ip}.dst == {{{to}}} && {protocol}.dst == {{{ports}}})")
    }));
    let drop = (!terms.is_empty()).then(|| terms.join(" || "));
    // Packets from the router are untracked, and may be replies. `ct.trk` cannot exclude them, because a switch without
    // Services or policies tracks nothing.
    let router = if network.switch == network.network.name.layer2_switch() {
        nb::stotr(&network.switch)
    } else {
        nb::stor(&network.switch)
    };
    let allow = drop
        .as_ref()
        .map(|to| format!("inport == \"{router}\" && ({to})"));
    PodFilter { drop, allow }
}
