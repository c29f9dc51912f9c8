//! A NetworkPolicy with its defaults applied.

use model::Prefix;

use crate::selector::{Scope, Selector};

/// A NetworkPolicy.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Policy {
    /// The pods in the policy's namespace that it applies to.
    pub selector: Selector,
    /// The ingress rules, or `None` if the policy does not isolate ingress.
    pub ingress: Option<Vec<Rule>>,
    /// The egress rules, or `None` if the policy does not isolate egress.
    pub egress: Option<Vec<Rule>>,
    /// Why the policy cannot be translated. It then has no rules.
    pub problem: Option<String>,
}

impl Policy {
    /// A policy that isolates every pod in both directions and allows nothing.
    #[must_use]
    pub fn deny_all() -> Self {
        Self {
            ingress: Some(Vec::new()),
            egress: Some(Vec::new()),
            ..Self::default()
        }
    }
}

/// Allows traffic that matches one of the peers and one of the ports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rule {
    /// `None` allows any peer.
    pub peers: Option<Peers>,
    /// An empty list allows every port and protocol.
    pub ports: Vec<PolicyPort>,
}

/// The peers of a rule.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Peers {
    /// The peers with selectors.
    pub pods: Vec<PodPeer>,
    /// The `ipBlock` peers, with their exceptions removed.
    pub blocks: Vec<Prefix>,
}

/// Selects pods.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodPeer {
    /// Their namespaces.
    pub scope: Scope,
    /// Their labels.
    pub selector: Selector,
}

/// An entry of a rule's `ports`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PolicyPort {
    /// The protocol.
    pub protocol: Protocol,
    /// The destination ports.
    pub port: PortMatch,
}

/// Destination ports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PortMatch {
    /// Every port.
    Any,
    /// From the first to the second, inclusive.
    Range(u16, u16),
    /// The container ports with this name in the destination pod.
    Named(String),
}

/// A transport protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Protocol {
    /// TCP.
    Tcp,
    /// UDP.
    Udp,
    /// SCTP.
    Sctp,
}

impl Protocol {
    /// Every protocol.
    pub const ALL: [Self; 3] = [Self::Tcp, Self::Udp, Self::Sctp];

    /// The name in OVN's match language.
    #[must_use]
    pub fn ovn_name(self) -> &'static str {
        match self {
            Self::Tcp => "tcp",
            Self::Udp => "udp",
            Self::Sctp => "sctp",
        }
    }
}
