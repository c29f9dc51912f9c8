//! What the host needs for a Service's external frontends: address translation, bridge flows and the health check.

use std::net::{IpAddr, SocketAddr};

use model::address::{Family, Prefix};
use model::ovs::Flow;
use plan_node::bridge::{
    FROM_HOST, FROM_ROUTER, FROM_UPLINK, FRONTEND_TABLE, KEEP_CLIENT, select_network,
};

use crate::affinity;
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
    /// Replaces `target` if the host itself chooses among several endpoints. A target appears once for each endpoint behind it.
    pub spread: Box<[SocketAddr]>,
    /// The cluster IP, if the Service has session affinity.
    pub sticky: Option<IpAddr>,
    /// The idle time after which the bridge ends that affinity, if it does.
    pub sticky_seconds: Option<u32>,
    /// The DNAT target for the host's own connections, if it differs.
    pub host_target: Option<SocketAddr>,
    /// Whether forwarded traffic enters through the management port, which keeps its source address. In shared gateway
    /// mode, this applies only to clients that the host reaches through another interface than the bridge.
    pub via_management_port: bool,
    /// The target, if any, for which other forwarded traffic enters through the bridge without SNAT. With a `mark`, it
    /// enters through that network's management port instead.
    pub keeps_client: Option<SocketAddr>,
    /// The packet mark that selects a user-defined network.
    pub mark: Option<u32>,
    /// The ID of the network whose gateway router receives traffic directly from the uplink.
    pub direct: Option<u16>,
    /// The only clients that are admitted, if the frontend is restricted. The prefixes do not overlap.
    pub sources: Option<Box<[Prefix]>>,
}

impl Exposure {
    /// The number of equally likely choices over which `spread` is repeated.
    pub const SLOTS: u8 = 64;

    /// The external bridge's flows for this frontend.
    #[must_use]
    pub fn flows(&self) -> Vec<Flow> {
        let hash = self
            .sticky
            .map(|ip| affinity::flows(ip, self.sticky_seconds));
        let Frontend { ip, protocol, port } = self.frontend;
        let (suffix, fields) = match Family::of(ip) {
            Family::V4 => ("", "nw"),
            Family::V6 => ("6", "ipv6"),
        };
        let protocol = format!("{}{suffix}", protocol.name());
        let keep = self
            .keeps_client
            .filter(|_| self.mark.is_none())
            .map(|target| {
                let (ip, port) = (target.ip(), target.port());
                let matches = format!("{protocol},{FROM_HOST},{fields}_dst={ip},tp_dst={port}");
                Flow::new(FRONTEND_TABLE, 101, matches, KEEP_CLIENT)
            });
        let forwarded = hash.into_iter().flatten().chain(keep);
        let Some(network_id) = self.direct else {
            return forwarded.collect();
        };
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
        matches.into_iter().map(flow).chain(forwarded).collect()
    }
}
