//! Finds the policies and rules that decide one connection of one pod.
//!
//! Invariant: the result equals that of the rendered ACLs, which the random tests verify.
//! Not here: traffic that no policy blocks (kubelet probes, hairpin), and sources in a pod range that belong to no known pod.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{NetworkName, ObjectKey, Prefix};

use crate::admin::{Action, Tier};
use crate::peers::{PeerIndex, in_namespace};
use crate::pod::Pod;
use crate::policy::{Policy, PolicyPort, PortMatch, Protocol, Rule};
use crate::ranking::{Ranking, Subjects};
use crate::rows::Direction;
use crate::tiers::NETWORK_POLICY_TIER;

/// A new connection, as seen at a pod's switch port.
#[derive(Debug, Clone, Copy)]
pub struct Connection<'a> {
    /// The pod whose policies apply.
    pub pod: &'a ObjectKey,
    /// The network of its switch port.
    pub network: &'a NetworkName,
    /// Whether the pod accepts or opens the connection.
    pub direction: Direction,
    /// The other end's address. A shorter prefix means an unknown address in it that no pod has.
    pub peer: Prefix,
    /// The protocol.
    pub protocol: Protocol,
    /// The destination port, after load balancing.
    pub port: u16,
}

/// The policies that apply to a connection. A rule is given as its policy and its index.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Decision {
    /// The policies that isolate the pod in this direction.
    pub isolating: Vec<ObjectKey>,
    /// The rules that allow the connection.
    pub allowing: Vec<(ObjectKey, usize)>,
    /// The rules that allow only some of the addresses that the peer may have.
    pub undecided: Vec<(ObjectKey, usize)>,
    /// The rules that allow the peer, but only on other ports.
    pub other_ports: Vec<(ObjectKey, usize)>,
    /// The isolating policies that cannot be translated, with the reason.
    pub invalid: Vec<(ObjectKey, String)>,
}

impl Decision {
    /// Whether the connection is certain to pass.
    #[must_use]
    pub fn allows(&self) -> bool {
        self.isolating.is_empty() || !self.allowing.is_empty()
    }
}

pub(crate) fn decide(
    index: &PeerIndex,
    policies: &BTreeMap<ObjectKey, Arc<Policy>>,
    connection: &Connection<'_>,
) -> Option<Decision> {
    let pod = index.pod(connection.pod)?;
    let mut decision = Decision::default();
    for (key, policy) in in_namespace(policies, &pod.key.namespace) {
        if !policy.selector.matches(&pod.labels) {
            continue;
        }
        let policy = policy.expanded();
        let rules = match connection.direction {
            Direction::Ingress => &policy.ingress,
            Direction::Egress => &policy.egress,
        };
        let Some(rules) = rules else { continue };
        decision.isolating.push(key.clone());
        decision
            .invalid
            .extend(policy.problem.clone().map(|text| (key.clone(), text)));
        for (number, rule) in rules.iter().enumerate() {
            let list = match compare(index, rule, connection) {
                Match::Full => &mut decision.allowing,
                Match::OtherPorts => &mut decision.other_ports,
                Match::SomeAddresses => &mut decision.undecided,
                Match::None => continue,
            };
            list.push((key.clone(), number));
        }
    }
    Some(decision)
}

/// The rule of an administrator policy that decides a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdminDecision {
    /// The policy.
    pub policy: ObjectKey,
    /// The rule's index.
    pub rule: usize,
    /// `None` if the rule matches only some of the addresses that the peer may have.
    pub allows: Option<bool>,
}

impl AdminDecision {
    /// Whether it also stops a pod that reaches itself through a Service. Only ClusterNetworkPolicy's API asks for that.
    #[must_use]
    pub fn denies_hairpin(&self) -> bool {
        self.allows == Some(false) && filters_hairpin(&self.policy)
    }
}

pub(crate) fn filters_hairpin(policy: &ObjectKey) -> bool {
    policy.name.starts_with("ClusterNetworkPolicy:")
}

/// `is_isolated`: a NetworkPolicy isolates the pod in this direction. `passes` gets the rules that leave the verdict to later tiers.
pub(crate) fn decide_admin(
    index: &PeerIndex,
    ranking: &Ranking,
    connection: &Connection<'_>,
    is_isolated: bool,
    has_name: &dyn Fn(&crate::dns::Pattern, bool) -> bool,
    passes: &mut Vec<(ObjectKey, usize)>,
) -> Option<AdminDecision> {
    let Connection { pod, network, .. } = *connection;
    let mut policies = Vec::from_iter(ranking.candidates(&pod.namespace));
    policies.sort_by_key(|(key, policy)| (policy.tier, policy.priority, *key));
    let mut skipped = Vec::from_iter(is_isolated.then_some(Tier::Baseline));
    for (key, policy) in policies {
        if skipped.contains(&policy.tier) || !ranking.filters(policy.tier, network, connection.peer)
        {
            continue;
        }
        let Some(is_certain) = index.is_subject(&policy.subject, pod) else {
            continue;
        };
        let subjects = Subjects {
            network,
            is_certain,
        };
        for mut rule in ranking.resolve(key, policy, connection.direction, subjects) {
            if rule
                .names
                .iter()
                .any(|name| has_name(name, rule.rank.action == Action::Deny))
            {
                rule.traffic.peers = None;
            }
            let allows = match (compare(index, &rule.traffic, connection), rule.rank.action) {
                (Match::None | Match::OtherPorts, _) => continue,
                (Match::SomeAddresses, _) => None,
                (Match::Full, Action::Pass) => {
                    skipped.push(policy.tier);
                    passes.push((key.clone(), rule.index));
                    break;
                }
                (Match::Full, action) => Some(action == Action::Accept),
            };
            return Some(AdminDecision {
                policy: key.clone(),
                rule: rule.index,
                allows,
            });
        }
    }
    None
}

/// The ingress rule that drops a pod's connection if the server's node does not know that pod.
pub(crate) fn denies_unknown_source(
    index: &PeerIndex,
    ranking: &Ranking,
    policies: &BTreeMap<ObjectKey, Arc<Policy>>,
    connection: &Connection<'_>,
) -> Option<(ObjectKey, usize)> {
    let Connection { pod, network, .. } = *connection;
    if connection.direction != Direction::Ingress {
        return None;
    }
    let mut found = Vec::new();
    for (key, policy) in ranking.candidates(&pod.namespace) {
        let Some(is_certain) = index.is_subject(&policy.subject, pod) else {
            continue;
        };
        let subjects = Subjects {
            network,
            is_certain,
        };
        for mut rule in ranking.resolve(key, policy, Direction::Ingress, subjects) {
            let rank = ranking.for_unknown_sources(key, policy, &rule);
            rule.traffic.peers = None;
            let has_port = matches!(compare(index, &rule.traffic, connection), Match::Full);
            found.extend(
                rank.filter(|_| has_port)
                    .map(|rank| (rank, key, rule.index)),
            );
        }
    }
    found.sort_by_key(|(rank, ..)| (rank.tier, std::cmp::Reverse(rank.priority)));
    found.dedup_by_key(|(rank, ..)| rank.tier);
    let (rank, key, rule) = (found.into_iter()).find(|(rank, ..)| rank.action != Action::Pass)?;
    // NetworkPolicies decide before the baseline.
    let is_decided = rank.tier >= NETWORK_POLICY_TIER
        && decide(index, policies, connection).is_some_and(|own| !own.isolating.is_empty());
    (rank.action == Action::Deny && !is_decided).then(|| (key.clone(), rule))
}

/// How much of a connection a rule matches.
pub(crate) enum Match {
    Full,
    OtherPorts,
    SomeAddresses,
    None,
}

pub(crate) fn compare(index: &PeerIndex, rule: &Rule, connection: &Connection<'_>) -> Match {
    let address = connection.peer;
    let peer = index.owner(connection.network, address.network());
    let peer = peer.filter(|_| address == Prefix::host(address.network()));
    let server = match connection.direction {
        Direction::Ingress => index.pod(connection.pod).map(Arc::as_ref),
        Direction::Egress => peer,
    };
    let has_port = rule.ports.is_empty()
        || rule
            .ports
            .iter()
            .any(|port| matches(port, connection, server));
    let has_peer = rule.peers.as_ref().is_none_or(|peers| {
        peers.blocks.iter().any(|block| block.contains(&address))
            || peer.is_some_and(|pod| peers.pods.iter().any(|p| index.selects(p, pod)))
    });
    let mut blocks = rule.peers.iter().flat_map(|peers| &peers.blocks);
    match (has_peer, has_port) {
        (true, true) => Match::Full,
        (true, false) => Match::OtherPorts,
        (false, true) if blocks.any(|block| block.overlaps(&address)) => Match::SomeAddresses,
        (false, _) => Match::None,
    }
}

fn matches(allowed: &PolicyPort, connection: &Connection<'_>, server: Option<&Pod>) -> bool {
    let Connection { protocol, port, .. } = *connection;
    allowed.protocol == protocol
        && match &allowed.port {
            PortMatch::Any => true,
            PortMatch::Range(first, last) => (*first..=*last).contains(&port),
            PortMatch::Named(name) => {
                server.is_some_and(|pod| pod.port_numbers(protocol, name).any(|n| n == port))
            }
        }
}
