//! A NetworkPolicy with its defaults applied.

use model::Prefix;

use crate::cidr::Block;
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

    /// The number of peers and ports in the policy's ACLs. Peers repeat for each protocol and each named port of their rule.
    #[must_use]
    pub fn entries(&self) -> usize {
        let rules = self.ingress.iter().chain(&self.egress).flatten();
        rules.map(Rule::entries).sum()
    }

    /// The number of rules and selector peers, each repeated for every named port. They become ACLs and address sets.
    pub(crate) fn rows(&self) -> usize {
        let rules = self.ingress.iter().chain(&self.egress).flatten();
        rules.map(Rule::rows).sum()
    }

    /// The policy with all `ipBlock` peers in [`Peers::blocks`].
    pub(crate) fn expanded(&self) -> Self {
        let mut policy = self.clone();
        let rules = policy
            .ingress
            .iter_mut()
            .chain(&mut policy.egress)
            .flatten();
        for peers in rules.filter_map(|rule| rule.peers.as_mut()) {
            peers.expand();
        }
        policy
    }

    /// A policy that isolates the same pods and allows nothing.
    #[must_use]
    pub fn without_rules(&self, problem: String) -> Self {
        Self {
            selector: self.selector.clone(),
            ingress: self.ingress.as_ref().map(|_| Vec::new()),
            egress: self.egress.as_ref().map(|_| Vec::new()),
            problem: Some(problem),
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

impl Rule {
    fn rows(&self) -> usize {
        let selectors = self.peers.as_ref().map_or(0, |peers| peers.pods.len());
        let is_named = |port: &&PolicyPort| matches!(port.port, PortMatch::Named(_));
        (1 + selectors) * (1 + self.ports.iter().filter(is_named).count())
    }

    /// See [`Policy::entries`].
    #[must_use]
    pub fn entries(&self) -> usize {
        let peers = self.peers.as_ref().map_or(1, |peers| {
            let expanded: usize = peers.unexpanded.iter().map(Block::prefix_count).sum();
            peers.pods.len() + peers.blocks.len() + expanded
        });
        let (named, numbered): (Vec<_>, Vec<_>) = self
            .ports
            .iter()
            .partition(|port| matches!(port.port, PortMatch::Named(_)));
        let protocols = Protocol::ALL
            .iter()
            .filter(|protocol| numbered.iter().any(|port| port.protocol == **protocol));
        peers * (named.len() + protocols.count()).max(1) + self.ports.len()
    }
}

/// The peers of a rule.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Peers {
    /// The peers with selectors.
    pub pods: Vec<PodPeer>,
    /// The `ipBlock` peers, with their exceptions removed.
    pub blocks: Vec<Prefix>,
    /// Further `ipBlock` peers, which are expanded only if the policy selects a local pod.
    pub unexpanded: Vec<Block>,
}

impl Peers {
    pub(crate) fn expand(&mut self) {
        let blocks = std::mem::take(&mut self.unexpanded);
        self.blocks.extend(blocks.iter().flat_map(Block::prefixes));
    }
}

/// Selects pods.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodPeer {
    /// Their namespaces.
    pub scope: Scope,
    /// Their labels.
    pub selector: Selector,
}

impl PodPeer {
    pub(crate) fn any() -> Self {
        Self {
            scope: Scope::Matching(Selector::default()),
            selector: Selector::default(),
        }
    }

    /// Also selects pods and namespaces whose labels are unknown.
    pub(crate) fn or_unknown(&self) -> Self {
        let scope = match &self.scope {
            Scope::Named(_) => self.scope.clone(),
            Scope::Matching(selector) => Scope::Matching(selector.or_unknown()),
        };
        Self {
            scope,
            selector: self.selector.or_unknown(),
        }
    }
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
