//! What the host needs for a Service's external frontends: address translation, bridge flows and the health check.

use std::net::SocketAddr;

use model::address::{Family, Prefix};
use model::ovs::Flow;
use plan_node::bridge::{FROM_ROUTER, FROM_UPLINK, FRONTEND_TABLE, select_network};

use crate::frontends::Frontend;

/// A Service's entries outside OVN. It is empty for a Service that has only cluster IPs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HostPlan {
    /// The external frontends that this Service owns.
    pub exposures: Vec<Exposure>,
    /// The health check for external load balancers.
    pub health_check: Option<HealthCheck>,
}

/// What `spec.healthCheckNodePort` reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HealthCheck {
    /// The TCP port.
    pub port: u16,
    /// The number of ready endpoints on this node.
    pub local_endpoints: usize,
}

/// How traffic for one external frontend enters OVN.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Exposure {
    /// The frontend.
    pub frontend: Frontend,
    /// Whether its address belongs to this node.
    pub is_node_address: bool,
    /// The DNAT target for traffic that reaches the host.
    pub target: SocketAddr,
    /// The DNAT target for the host's own connections, if it differs.
    pub host_target: Option<SocketAddr>,
    /// Whether forwarded traffic enters through the management port, which keeps its source address.
    pub via_management_port: bool,
    /// The packet mark that selects a user-defined network.
    pub mark: Option<u32>,
    /// The ID of the network whose gateway router receives traffic directly from the uplink.
    pub direct: Option<u16>,
    /// The only clients that are admitted, if the frontend is restricted. The prefixes do not overlap.
    pub sources: Option<Box<[Prefix]>>,
}

impl Exposure {
    /// The external bridge's flows for this frontend.
    #[must_use]
    pub fn flows(&self) -> Vec<Flow> {
        let Some(network_id) = self.direct else {
            return Vec::new();
        };
        let Frontend { ip, protocol, port } = self.frontend;
        let (suffix, fields) = match Family::of(ip) {
            Family::V4 => ("", "nw"),
            Family::V6 => ("6", "ipv6"),
        };
        let protocol = format!("{}{suffix}", protocol.name());
        let request = format!("{protocol},{FROM_UPLINK},{fields}_dst={ip},tp_dst={port}");
        let reply = format!("{protocol},{FROM_ROUTER},{fields}_src={ip},tp_src={port}");
        let mut matches = match &self.sources {
            None => vec![request],
            Some(sources) => (sources.iter())
                .map(|source| format!("{request},{fields}_src={source}"))
                .collect(),
        };
        // The node's plan already passes everything from its own addresses.
        matches.extend((!self.is_node_address).then_some(reply));
        let flow = |matches| Flow::new(FRONTEND_TABLE, 100, matches, select_network(network_id));
        matches.into_iter().map(flow).collect()
    }
}

/// The ranges of one family, without those that another one contains.
pub(crate) fn disjoint(ranges: &[Prefix], family: Family) -> Box<[Prefix]> {
    let mut sorted: Vec<Prefix> = ranges.to_vec();
    sorted.retain(|range| range.family() == family);
    sorted.sort_by_key(|range| (range.network(), range.bits()));
    sorted.dedup_by(|later, earlier| earlier.contains(later));
    sorted.into()
}
