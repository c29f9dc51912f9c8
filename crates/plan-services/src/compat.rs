//! Released items that have a successor. No product code calls them.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use model::Family;
use pod_network::NodeNetwork;

use crate::{
    Cluster, Endpoint, Inputs, NodePorts, OtherNetworks, Plan, Port, Request, Slice, TrafficPolicy,
    plan_service, select_backends_in_zone,
};

/// Plans the default [`Request`].
#[must_use]
#[deprecated(note = "use `plan_service`")]
pub fn plan(inputs: &Inputs<'_>, network: &NodeNetwork) -> Plan {
    plan_service(Request::new(inputs, network)).plan
}

/// Also sets [`Request::cluster`].
#[must_use]
#[deprecated(note = "use `plan_service`")]
pub fn plan_in(inputs: &Inputs<'_>, network: &NodeNetwork, cluster: &Cluster) -> Plan {
    plan_service(Request {
        cluster,
        ..Request::new(inputs, network)
    })
    .plan
}

/// Also sets [`Request::node_ports`].
#[must_use]
#[expect(deprecated)]
#[deprecated(note = "use `plan_service`")]
pub fn plan_with_node_ports(
    inputs: &Inputs<'_>,
    network: &NodeNetwork,
    cluster: &Cluster,
    node_ports: &NodePorts,
) -> Plan {
    plan_for_all_networks(inputs, network, cluster, node_ports).0
}

/// Also returns the plan for the other networks.
#[must_use]
#[deprecated(note = "use `plan_service`")]
pub fn plan_for_all_networks(
    inputs: &Inputs<'_>,
    network: &NodeNetwork,
    cluster: &Cluster,
    node_ports: &NodePorts,
) -> (Plan, Option<OtherNetworks>) {
    let mut request = Request::new(inputs, network);
    (request.cluster, request.node_ports) = (cluster, node_ports);
    let planned = plan_service(request);
    (planned.plan, planned.other_networks)
}

/// The backends that a plan gives one port. `address` returns an endpoint's address on the Service's network.
#[must_use]
#[deprecated(note = "use `select_backends_in_zone`")]
pub fn select_backends(
    slices: &[&Slice],
    port: &Port,
    family: Family,
    policy: TrafficPolicy,
    address: impl Fn(&Endpoint) -> Option<IpAddr>,
) -> BTreeSet<SocketAddr> {
    select_backends_in_zone(slices, port, family, (policy, None), address)
}
