//! The node ports, external IPs and load-balancer IPs of a Service on this node.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};

use model::address::Family;
use pod_network::Networks;

use crate::input::{Port, Protocol, Service};
use crate::limits::{self, MAX_FRONTENDS};

/// An address, protocol and port that clients connect to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Frontend {
    /// The address.
    pub ip: IpAddr,
    /// The protocol.
    pub protocol: Protocol,
    /// The port.
    pub port: u16,
}

impl Frontend {
    /// The address and port.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        SocketAddr::new(self.ip, self.port)
    }
}

impl fmt::Display for Frontend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.address(), self.protocol)
    }
}

/// The origin of a frontend. If two Services have the same frontend, the earlier variant wins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    NodePort,
    LoadBalancer,
    ExternalIp,
}

impl Kind {
    pub(crate) fn field(self) -> &'static str {
        match self {
            Self::NodePort => "spec.ports.nodePort",
            Self::LoadBalancer => "status.loadBalancer.ingress",
            Self::ExternalIp => "spec.externalIPs",
        }
    }
}

/// The usable frontends other than cluster IPs, in the families that the Service has.
pub(crate) fn external<'a>(
    service: &'a Service,
    networks: &Networks,
) -> BTreeMap<Frontend, (Kind, &'a Port)> {
    let has_family = |ip: &IpAddr| {
        let mut own = service.cluster_ips.iter();
        own.any(|own| Family::of(*own) == Family::of(*ip))
    };
    let mut frontends = BTreeMap::new();
    if limits::frontends(service, networks) > MAX_FRONTENDS {
        return frontends;
    }
    for port in &service.ports {
        let on_node = port.node_port.into_iter().flat_map(|number| {
            let addresses = networks.host_addresses.iter();
            addresses.map(move |ip| (*ip, number, Kind::NodePort))
        });
        let listed = listed(service).filter(|(ip, _)| unusable(*ip, networks).is_none());
        let all = on_node.chain(listed.map(|(ip, kind)| (ip, port.port, kind)));
        for (ip, number, kind) in all.filter(|(ip, ..)| has_family(ip)) {
            let frontend = Frontend {
                ip,
                protocol: port.protocol,
                port: number,
            };
            frontends.entry(frontend).or_insert((kind, port));
        }
    }
    frontends
}

/// One message for each external or load-balancer IP that is ignored.
pub(crate) fn rejected(service: &Service, networks: &Networks) -> Vec<String> {
    let message = |(ip, kind): (IpAddr, Kind)| {
        let cause = unusable(ip, networks)?;
        Some(format!(
            "{}: {ip} is ignored because it is {cause}; use a unicast address outside the cluster's own ranges",
            kind.field()
        ))
    };
    listed(service).filter_map(message).collect()
}

fn listed(service: &Service) -> impl Iterator<Item = (IpAddr, Kind)> {
    let balanced = service.load_balancer_ips.iter();
    let balanced = balanced.map(|ip| (*ip, Kind::LoadBalancer));
    balanced.chain(
        service
            .external_ips
            .iter()
            .map(|ip| (*ip, Kind::ExternalIp)),
    )
}

/// Why a Service may not have this address: it would capture the traffic of pods, other Services or the node itself.
fn unusable(ip: IpAddr, networks: &Networks) -> Option<String> {
    if ip.is_unspecified() || ip.is_loopback() || ip.is_multicast() {
        return Some("an unspecified, loopback or multicast address".to_owned());
    }
    let pods = networks.default_network().into_iter();
    let pods = pods.flat_map(|built| built.network.prefixes());
    let services = networks.service_cidrs.iter();
    let masquerade = networks.masquerade_subnets.iter();
    let mut ranges = (pods.map(|range| ("pod subnet", range)))
        .chain(services.map(|range| ("Service CIDR", *range)))
        .chain(masquerade.map(|range| ("masquerade subnet", *range)));
    let (name, range) = ranges.find(|(_, range)| range.contains_ip(ip))?;
    Some(format!("in the {name} {range}"))
}
