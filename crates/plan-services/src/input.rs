//! The fields of Services and EndpointSlices that planning uses. Caches hold thousands of these, so they are kept small.

use std::fmt;
use std::net::IpAddr;

use model::address::Prefix;

/// Kubernetes' default for `sessionAffinityConfig.clientIP.timeoutSeconds`.
pub const DEFAULT_AFFINITY: u32 = 10_800;

/// A transport protocol. The discriminant is its IP protocol number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Protocol {
    /// TCP.
    Tcp = 6,
    /// UDP.
    Udp = 17,
    /// SCTP.
    Sctp = 132,
}

impl Protocol {
    /// The name in OVN and OpenFlow.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Tcp => "tcp",
            Self::Udp => "udp",
            Self::Sctp => "sctp",
        }
    }
}

/// The name in Kubernetes.
impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name().to_uppercase())
    }
}

/// `spec.internalTrafficPolicy` or `spec.externalTrafficPolicy`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum TrafficPolicy {
    /// All endpoints.
    #[default]
    Cluster,
    /// Only the endpoints on this node.
    Local,
}

/// An entry of `spec.ports`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Port {
    /// The name that EndpointSlices use for it; may be empty.
    pub name: Box<str>,
    /// The protocol.
    pub protocol: Protocol,
    /// The port on cluster, external and load-balancer IPs.
    pub port: u16,
    /// The port on the nodes' addresses.
    pub node_port: Option<u16>,
}

/// A Service. Headless and ExternalName Services have no cluster IPs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Service {
    /// `metadata.creationTimestamp` in seconds. The older of two Services keeps a contested address.
    pub created: i64,
    /// `spec.clusterIPs`.
    pub cluster_ips: Box<[IpAddr]>,
    /// `spec.ports`.
    pub ports: Box<[Port]>,
    /// `spec.externalIPs`.
    pub external_ips: Box<[IpAddr]>,
    /// The addresses in `status.loadBalancer.ingress`, except those with `ipMode: Proxy`.
    pub load_balancer_ips: Box<[IpAddr]>,
    /// The valid entries of `spec.loadBalancerSourceRanges`, or `None` if it has no entries at all.
    pub source_ranges: Option<Box<[Prefix]>>,
    /// `spec.internalTrafficPolicy`.
    pub internal_policy: TrafficPolicy,
    /// `spec.externalTrafficPolicy`.
    pub external_policy: TrafficPolicy,
    /// `spec.healthCheckNodePort`.
    pub health_check_port: Option<u16>,
    /// The timeout in seconds, if `spec.sessionAffinity` is `ClientIP`.
    pub affinity: Option<u32>,
    /// One message for each value that could not be decoded.
    pub invalid: Box<[String]>,
}

/// An entry of an EndpointSlice's `ports`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SlicePort {
    /// The name of the Service's port.
    pub name: Box<str>,
    /// The protocol.
    pub protocol: Protocol,
    /// The port on the endpoints.
    pub port: u16,
}

/// An endpoint that is ready, or terminating but still serving. Others are not kept.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    /// The first entry of `addresses`.
    pub ip: IpAddr,
    /// `conditions.ready`.
    pub ready: bool,
    /// Whether `nodeName` is this node.
    pub local: bool,
    /// The pod in `targetRef`.
    pub pod: Option<Box<str>>,
    /// `hints`, which the control plane derives from `spec.trafficDistribution` or the topology mode.
    pub hints: Option<Box<Hints>>,
}

/// The clients that should use an endpoint.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Hints {
    /// Whether `forNodes` lists this node, or `None` if it is empty.
    pub for_node: Option<bool>,
    /// `forZones`.
    pub zones: Box<[Box<str>]>,
}

/// An EndpointSlice.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Slice {
    /// The label `kubernetes.io/service-name`.
    pub service: Box<str>,
    /// `ports`.
    pub ports: Box<[SlicePort]>,
    /// `endpoints`.
    pub endpoints: Box<[Endpoint]>,
    /// One message for each value that could not be decoded.
    pub invalid: Box<[String]>,
}
