//! What Services need to know about the nodes and the control plane, and the ports that no Service may capture.
//!
//! A node that has lost the API server never learns that the Service was deleted, so such a frontend is never programmed.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use crate::frontends::{Frontend, Kind};
use crate::input::Protocol;

/// The cluster, as this node sees it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Cluster {
    /// This node's label `topology.kubernetes.io/zone`.
    pub zone: Option<String>,
    /// The InternalIPs of all nodes.
    pub internal_ips: BTreeSet<IpAddr>,
    /// All known addresses of all nodes. They may include load-balancer IPs, which some implementations assign to a node.
    pub node_addresses: BTreeSet<IpAddr>,
    /// The endpoints of Service `default/kubernetes`.
    pub api_endpoints: BTreeSet<SocketAddr>,
    /// The addresses at which this node contacts the API server, and the trusted DNS resolvers. A Service's load balancer may provide them.
    pub api_frontends: BTreeSet<SocketAddr>,
}

impl Cluster {
    /// Whether tenants cannot claim a frontend.
    #[must_use]
    pub fn is_reserved(&self, frontend: &Frontend) -> bool {
        self.reserves(frontend, Kind::ExternalIp).is_some()
    }

    /// What a frontend would capture, if it is reserved. Tenants write external IPs, so those get the stricter rules.
    pub(crate) fn reserves(&self, frontend: &Frontend, kind: Kind) -> Option<&'static str> {
        let Frontend { ip, protocol, port } = *frontend;
        let (address, is_strict) = (frontend.address(), kind != Kind::LoadBalancer);
        let is_api = self.api_endpoints.contains(&address)
            || is_strict && self.api_frontends.contains(&address);
        if is_api && port == 53 {
            return Some("a DNS resolver");
        }
        if is_api && protocol == Protocol::Tcp {
            return Some("the API server");
        }
        let is_host = self.internal_ips.contains(&ip)
            || self.api_endpoints.iter().any(|server| server.ip() == ip)
            || is_strict && self.node_addresses.contains(&ip);
        match (protocol, port) {
            // A node's peers can be routers at any address.
            (Protocol::Tcp, 179) if is_host || is_strict => Some("BGP"),
            (Protocol::Udp, 3784 | 3785 | 4784) if is_host || is_strict => Some("BFD"),
            _ if !is_host => None,
            (Protocol::Tcp, 22) => Some("a node's SSH server"),
            (Protocol::Tcp, 2379 | 2380) => Some("etcd"),
            // An API server that is restarting is not among the endpoints.
            (Protocol::Tcp, 6443) => Some("the API server"),
            (Protocol::Tcp, 10250) => Some("a kubelet"),
            (Protocol::Tcp, 10256) => Some("a node's health check"),
            (Protocol::Udp, model::evpn::PORT) => Some("VXLAN"),
            (Protocol::Udp, 6081) => Some("Geneve"),
            _ => None,
        }
    }
}
