//! Keeps pods from endpoints that are frontends themselves. Policies apply after the first translation, and would miss the second.

use std::net::SocketAddr;

use super::{Inputs, Planner};
use crate::backends::{self, Backends};
use crate::frontends::{Frontend, Kind};
use crate::input::Protocol;
use crate::node_ports::NodePorts;

impl Planner<'_> {
    /// Whether all endpoints are nodes, as those of host-network pods are.
    pub(super) fn runs_on_nodes(inputs: &Inputs<'_>, nodes: &NodePorts) -> bool {
        let mut endpoints = inputs.slices.iter().flat_map(|slice| &slice.endpoints);
        endpoints.all(|endpoint| {
            nodes.addresses.contains_key(&endpoint.ip)
                || inputs.networks.host_addresses.contains(&endpoint.ip)
        })
    }

    pub(super) fn for_pods(&self, protocol: Protocol, backends: &Backends) -> Backends {
        let mut kept = backends.clone();
        kept.retain(|backend| !self.is_chained(protocol, *backend));
        kept
    }

    pub(super) fn is_chained(&self, protocol: Protocol, backend: SocketAddr) -> bool {
        let Inputs {
            networks,
            claims,
            key,
            ..
        } = *self.inputs;
        let (ip, port) = (backend.ip(), backend.port());
        if backends::is_pod(self.network, ip) {
            return false;
        }
        let mut ranges = networks
            .service_cidrs
            .iter()
            .chain(&networks.masquerade_subnets);
        if ranges.any(|range| range.contains_ip(ip)) {
            return true;
        }
        let frontend = Frontend { ip, protocol, port };
        // A host-network server may list its nodes as its own external IPs.
        let is_own = self.runs_on_nodes && claims.owner(&frontend) == Some(key);
        let is_on_node = self.node_ports.owner(&frontend).is_some()
            || self.node_ports.host_port(&frontend).is_some();
        let kind = if is_on_node {
            Some(Kind::NodePort)
        } else {
            claims.kind(&frontend).filter(|_| !is_own)
        };
        // A reserved frontend is not programmed, so a claim on it must not take the API server from pods.
        kind.is_some_and(|kind| self.cluster.reserves(&frontend, kind).is_none())
    }

    pub(super) fn report_chained(&mut self, protocol: Protocol, backends: &Backends) {
        if let Some(backend) = backends
            .iter()
            .find(|backend| self.is_chained(protocol, **backend))
        {
            let message = format!(
                "endpoints.addresses: pods do not use {backend}/{protocol}, because it is a Service's frontend or a hostPort and would hide the server from policies; list the server's own address and port"
            );
            self.report("InvalidEndpointSlice", message);
        }
    }
}
