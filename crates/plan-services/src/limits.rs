//! The size limits of one Service. They bound the memory and time that it costs every node.

use pod_network::Networks;

use crate::input::Service;

/// The most combinations of address and port. A load-balancer IP counts once for each source range.
///
/// A larger Service keeps only its cluster IPs, or nothing if those alone exceed the limit.
pub const MAX_FRONTENDS: usize = 32_768;

/// The most combinations of frontend and endpoint. Each node uses its own subset of a larger Service's endpoints.
pub const MAX_BACKENDS: usize = 250_000;

/// The most combinations of port and endpoint that are read from a Service's EndpointSlices.
pub const MAX_SLICE_ENTRIES: usize = 1_000_000;

/// The most combinations of node address and host port that a node translates for its pods. It also limits node ports
/// without [`crate::NodePorts::first_use`].
pub const MAX_NODE_FRONTENDS: usize = 32_768;

/// The most combinations of node address and node port that get a VIP in advance. Each costs about nine flows.
pub const PREPARED_NODE_FRONTENDS: usize = 512;

/// The most host ports that a node publishes, counting each family. All annotations of a Node share 256 KiB.
pub const MAX_HOST_PORTS: usize = 1024;

/// The most backends for Open vSwitch's default selection method. ovn-controller installs a very large group in parts, and with
/// that method, Open vSwitch 3.5.0 then uses only the last part.
pub(crate) const DATAPATH_HASH_BACKENDS: usize = 256;

/// The most problems with the same reason that are reported.
pub(crate) const MAX_PROBLEMS: usize = 10;

pub(crate) fn internal_frontends(service: &Service) -> usize {
    service
        .cluster_ips
        .len()
        .saturating_mul(service.ports.len())
}

pub(crate) fn frontends(service: &Service, networks: &Networks) -> usize {
    let ranges = service
        .source_ranges
        .as_ref()
        .map_or(1, |all| all.len().max(1));
    let listed = service
        .load_balancer_ips
        .len()
        .saturating_mul(ranges)
        .saturating_add(service.external_ips.len());
    let node_ports = service
        .ports
        .iter()
        .filter_map(|port| port.node_port)
        .count();
    internal_frontends(service)
        .saturating_add(listed.saturating_mul(service.ports.len()))
        .saturating_add(node_ports.saturating_mul(networks.host_addresses.len()))
}
