//! The Node annotation that lists a node's `hostPort`s.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use model::NetworkName;
use model::node::addresses::NodeAddresses;

use crate::frontends::Frontend;
use crate::input::Protocol;
use crate::limits::MAX_NODE_FRONTENDS;

/// One word of the annotation, such as `TCP/0.0.0.0:80=10.128.1.3:8080`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mapping {
    protocol: Protocol,
    host: SocketAddr,
    pod: SocketAddr,
}

impl Mapping {
    /// An unspecified `host` address stands for all of the node's. Returns `None` for port 0, an unknown protocol or mixed families.
    #[must_use]
    pub fn new(protocol: &str, host: SocketAddr, pod: SocketAddr) -> Option<Self> {
        let mut all = [Protocol::Tcp, Protocol::Udp, Protocol::Sctp].into_iter();
        let protocol = all.find(|known| known.name().eq_ignore_ascii_case(protocol))?;
        let is_valid = host.is_ipv4() == pod.is_ipv4() && host.port() != 0 && pod.port() != 0;
        is_valid.then_some(Self {
            protocol,
            host,
            pod,
        })
    }

    fn parse(word: &str) -> Option<Self> {
        let (protocol, rest) = word.split_once('/')?;
        let (host, pod) = rest.split_once('=')?;
        Self::new(protocol, host.parse().ok()?, pod.parse().ok()?)
    }
}

impl fmt::Display for Mapping {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}={}", self.protocol, self.host, self.pod)
    }
}

/// The pod behind each frontend. Nodes share the limit equally, and can name only their own addresses and pods.
pub(crate) fn index(nodes: &[Arc<NodeAddresses>]) -> BTreeMap<Frontend, SocketAddr> {
    let network = NetworkName::default_network();
    let publishing = nodes.iter().filter(|node| !node.host_ports.is_empty());
    let share = MAX_NODE_FRONTENDS / publishing.clone().count().max(1);
    let mut all = BTreeMap::new();
    for node in publishing {
        let subnets = node.subnets_of(&network);
        let addresses = Vec::from_iter(node.host.iter().copied().chain(node.management(&network)));
        let mappings = node.host_ports.split(' ').filter_map(Mapping::parse);
        let own = mappings.filter(|mapping| {
            subnets
                .iter()
                .any(|subnet| subnet.contains_ip(mapping.pod.ip()))
        });
        let frontends = own.flat_map(
            |Mapping {
                 protocol,
                 host,
                 pod,
             }| {
                let (wanted, port) = (host.ip(), host.port());
                addresses
                    .iter()
                    .copied()
                    .filter(move |ip| {
                        *ip == wanted || wanted.is_unspecified() && ip.is_ipv4() == wanted.is_ipv4()
                    })
                    .map(move |ip| (Frontend { ip, protocol, port }, pod))
            },
        );
        all.extend(frontends.take(share));
    }
    all
}
