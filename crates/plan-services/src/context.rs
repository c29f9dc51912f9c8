//! A Service together with what its plan needs from the node and the cluster.

use std::net::IpAddr;

use model::ObjectKey;
use pod_network::Networks;

use crate::claims::Claims;
use crate::input::{Service, Slice};

/// Everything that one Service's plan depends on.
pub struct Inputs<'a> {
    /// The node.
    pub networks: &'a Networks,
    /// The external frontends of all Services, including this one.
    pub claims: &'a Claims,
    /// The Service's namespace and name.
    pub key: &'a ObjectKey,
    /// The Service.
    pub service: &'a Service,
    /// Its EndpointSlices.
    pub slices: &'a [&'a Slice],
    /// Returns the addresses of a pod in the Service's namespace on its primary user-defined network.
    pub pod_addresses: &'a dyn Fn(&str) -> Vec<IpAddr>,
}
