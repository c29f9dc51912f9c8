//! The Node annotation that lists a node's `hostPort`s.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use model::node::addresses::NodeAddresses;
use model::{NetworkName, Prefix};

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

/// The annotation's last word if the node has more than [`MAX_HOST_PORTS`](crate::limits::MAX_HOST_PORTS).
pub const TRUNCATED: &str = "more";

/// The host ports of all nodes.
#[derive(Debug, Default)]
pub(crate) struct Index {
    /// The pod behind each frontend within the limit.
    pub(crate) pods: BTreeMap<Frontend, SocketAddr>,
    /// The positions of the nodes that have more.
    pub(crate) limited: Vec<usize>,
    /// Each node's equal share of the limit.
    pub(crate) share: usize,
    publishing: Vec<Arc<NodeAddresses>>,
}

impl Index {
    pub(crate) fn new(nodes: &[Arc<NodeAddresses>]) -> Self {
        let all = nodes.iter().enumerate();
        let publishing = all.filter(|(_, node)| !node.host_ports.is_empty());
        let mut index = Self {
            share: MAX_NODE_FRONTENDS / publishing.clone().count().max(1),
            ..Self::default()
        };
        for (position, node) in publishing {
            let mut own = frontends(node);
            index.pods.extend(own.by_ref().take(index.share));
            if own.next().is_some() || node.host_ports.ends_with(TRUNCATED) {
                index.limited.push(position);
            }
            index.publishing.push(Arc::clone(node));
        }
        index
    }

    /// All frontends of the node that has these subnets. Those within its share come first.
    pub(crate) fn of(&self, subnets: &[Prefix]) -> impl Iterator<Item = (Frontend, SocketAddr)> {
        let network = NetworkName::default_network();
        let all = self.publishing.iter();
        all.filter(move |node| node.subnets_of(&network) == subnets)
            .flat_map(|node| frontends(node))
    }
}

/// A node can name only its own addresses and pods.
fn frontends(node: &NodeAddresses) -> impl Iterator<Item = (Frontend, SocketAddr)> {
    let network = NetworkName::default_network();
    let subnets = node.subnets_of(&network);
    let addresses = Vec::from_iter(node.host.iter().copied().chain(node.management(&network)));
    let mappings = node.host_ports.split(' ').filter_map(Mapping::parse);
    let own = mappings.filter(move |mapping| {
        subnets
            .iter()
            .any(|subnet| subnet.contains_ip(mapping.pod.ip()))
    });
    own.flat_map(move |mapping| {
        let (protocol, wanted, port) = (mapping.protocol, mapping.host.ip(), mapping.host.port());
        let listening = addresses.iter().copied().filter(|ip| {
            *ip == wanted || wanted.is_unspecified() && ip.is_ipv4() == wanted.is_ipv4()
        });
        Vec::from_iter(listening.map(|ip| (Frontend { ip, protocol, port }, mapping.pod)))
    })
}
