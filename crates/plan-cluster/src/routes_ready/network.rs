//! Evaluates the reports of all nodes for each network, and finds the node at fault.
//! In: nodes, their subnets and reports. Out: conditions. Invariant: a stale report is evidence of nothing.
//! Not here: whether a heartbeat is stale, which objects have the condition (`super`).

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::intent::{Condition, REPORTS_MISSING};
use model::node::NodeSubnets;
use model::{NetworkName, NodeName, Prefix, route_digest};

use super::{
    CONDITION, Fault, NETWORK_NOT_BUILT, Object, PEERS_UNREACHABLE, Peers, ROUTE_MISSING, Report,
    Routes, Targets, condition, unknown,
};

/// A node with its report.
#[derive(Debug, Clone)]
pub struct Member {
    /// The node's name.
    pub name: NodeName,
    /// Its subnets.
    pub subnets: NodeSubnets,
    /// See [`Targets::needs_subnets`].
    pub needs_subnets: bool,
    /// The Node is known not to be Ready.
    pub is_unready: bool,
    /// The node-agent's heartbeat is stale.
    pub is_silent: bool,
    /// Its NodeRoutes.
    pub report: Option<Arc<Report>>,
}

/// The digests of complete reports, and the subnets that they were computed from.
#[derive(Debug, Default)]
struct Expected {
    subnets: BTreeMap<NodeName, BTreeSet<Prefix>>,
    digests: BTreeMap<NodeName, String>,
}

/// Keeps the digests between evaluations, because their cost is quadratic in the number of nodes.
#[derive(Debug, Default)]
pub struct Evaluator {
    expected: BTreeMap<NetworkName, Expected>,
}

impl Evaluator {
    /// The condition of each target.
    pub fn conditions(
        &mut self,
        targets: &Targets,
        members: &[Member],
    ) -> BTreeMap<Object, Condition> {
        let networks: BTreeSet<&NetworkName> = targets.objects.values().flatten().collect();
        self.expected.retain(|name, _| networks.contains(name));
        let of_networks: BTreeMap<NetworkName, Condition> = (networks.into_iter())
            .map(|name| (name.clone(), self.network(name, members)))
            .collect();
        let objects = targets.objects.keys();
        objects
            .filter_map(|object| Some((object.clone(), targets.condition(object, &of_networks)?)))
            .collect()
    }

    fn network(&mut self, network: &NetworkName, members: &[Member]) -> Condition {
        let subnets_of = |member: &Member| {
            let subnets = member.subnets.get(network).filter(|all| !all.is_empty())?;
            Some((member.name.clone(), subnets.iter().copied().collect()))
        };
        let subnets: BTreeMap<_, _> = members.iter().filter_map(subnets_of).collect();
        if subnets.is_empty() {
            return unknown("no node has a subnet of the network".to_owned());
        }
        let expected = self.expected.entry(network.clone()).or_default();
        if expected.subnets != subnets {
            let digests = route_digest::complete(&subnets);
            *expected = Expected { subnets, digests };
        }
        let mut states = BTreeMap::new();
        for member in members {
            let digest = expected.digests.get(&member.name);
            if digest.is_some() || member.needs_subnets {
                states.insert(&member.name, State::of(member, network, digest));
            }
        }
        verdict(&states)
    }
}

/// One node in one network.
#[derive(Debug)]
enum State<'a> {
    Ready,
    /// Its routes are complete, but it has not confirmed everything yet.
    Pending(&'static str),
    /// It lacks routes or cannot reach peers. The cause may be on another node.
    Affected(&'a Routes),
    Faulty(Fault),
}

impl<'a> State<'a> {
    fn of(member: &'a Member, network: &NetworkName, digest: Option<&String>) -> Self {
        let faulty = |reason, text: &str| {
            let text = text.to_owned();
            Self::Faulty(Fault { reason, text })
        };
        let Some(digest) = digest else {
            return faulty(NETWORK_NOT_BUILT, "has no subnet of the network");
        };
        if member.is_unready {
            return faulty(REPORTS_MISSING, "is not Ready");
        }
        if member.is_silent {
            return faulty(REPORTS_MISSING, "has stopped reporting");
        }
        let Some(report) = &member.report else {
            return faulty(REPORTS_MISSING, "has no NodeRoutes report");
        };
        if let Some(fault) = &report.fault {
            return Self::Faulty(fault.clone());
        }
        let Some(routes) = report.networks.get(network) else {
            return faulty(REPORTS_MISSING, "does not report the network");
        };
        if let Some(fault) = &routes.fault {
            Self::Faulty(fault.clone())
        } else if routes.missing.count > 0 || routes.unreachable.count > 0 {
            Self::Affected(routes)
        } else if routes.digest != *digest {
            Self::Pending("has not reported routes for the current node subnets")
        } else if routes.is_probing {
            Self::Pending("is still probing its paths")
        } else {
            Self::Ready
        }
    }

    fn reason(&self) -> &'static str {
        match self {
            Self::Ready => CONDITION,
            Self::Pending(_) => REPORTS_MISSING,
            Self::Affected(routes) => complaint(routes).0,
            Self::Faulty(fault) => fault.reason,
        }
    }

    fn is_failure(&self) -> bool {
        ![CONDITION, REPORTS_MISSING].contains(&self.reason())
    }
}

/// Missing routes come first, because they explain failed probes.
fn complaint(routes: &Routes) -> (&'static str, &Peers) {
    if routes.missing.count > 0 {
        (ROUTE_MISSING, &routes.missing)
    } else {
        (PEERS_UNREACHABLE, &routes.unreachable)
    }
}

/// For each node that others complain about: how many do, by reason.
type Accusations<'a> = BTreeMap<&'a NodeName, BTreeMap<&'static str, usize>>;

fn accusations<'a>(states: &BTreeMap<&NodeName, State<'a>>) -> Accusations<'a> {
    let mut all = Accusations::new();
    for state in states.values() {
        if let State::Affected(routes) = state {
            let (reason, peers) = complaint(routes);
            for node in &peers.nodes {
                *all.entry(node).or_default().entry(reason).or_default() += 1;
            }
        }
    }
    all
}

/// The most likely cause has the highest rank: a node with a fault that does harm, then the node that is involved in the most
/// complaints. If one node complains about one other, the one that complains is named.
fn rank(state: &State<'_>, accusers: usize) -> (bool, usize, u8) {
    match state {
        State::Ready => (false, accusers, 0),
        State::Pending(_) => (false, accusers, 1),
        State::Faulty(_) => (state.is_failure() || accusers > 0, accusers, 2),
        State::Affected(routes) => (false, accusers + complaint(routes).1.count, 3),
    }
}

fn verdict(states: &BTreeMap<&NodeName, State<'_>>) -> Condition {
    let is_ready = |state: &&State<'_>| matches!(state, State::Ready);
    let ready = states.values().filter(is_ready).count();
    let count = format!("{ready}/{} nodes", states.len());
    let accusations = accusations(states);
    let accusers = |node: &NodeName| {
        let by_reason = accusations.get(node)?.iter();
        let (reason, number) = by_reason.max_by_key(|(_, number)| **number)?;
        Some((*reason, *number))
    };
    let culprit = states.iter().max_by_key(|(node, state)| {
        let accusers = accusers(node).map_or(0, |(_, number)| number);
        (rank(state, accusers), Reverse(**node))
    });
    let Some((node, state)) = culprit.filter(|_| ready < states.len()) else {
        return condition(CONDITION, count);
    };
    let mut parts = vec![count];
    let mut reason = state.reason();
    match state {
        State::Ready => {}
        State::Pending(text) => parts.push(format!("{node} {text}")),
        State::Faulty(fault) => parts.push(format!("{node} {}", fault.text)),
        State::Affected(routes) => parts.push(format!("{node} {}", describe(routes))),
    }
    if let Some((why, number)) = accusers(node) {
        parts.push(match (why == ROUTE_MISSING, number) {
            (true, 1) => format!("1 node lacks a route to {node}"),
            (true, _) => format!("{number} nodes lack a route to {node}"),
            (false, 1) => format!("1 node cannot reach {node}"),
            (false, _) => format!("{number} nodes cannot reach {node}"),
        });
        if !state.is_failure() {
            reason = why;
        }
    }
    condition(reason, parts.join("; "))
}

fn describe(routes: &Routes) -> String {
    let (reason, peers) = complaint(routes);
    let count = peers.count;
    match (reason == ROUTE_MISSING, &peers.first, count) {
        (true, Some(first), 1) => format!("lacks {first}"),
        (true, Some(first), _) => format!("lacks {count} routes, such as {first}"),
        (true, None, _) => "lacks routes".to_owned(),
        (false, Some(first), 1) => format!("cannot reach {first}"),
        (false, Some(first), _) => format!("cannot reach {count} subnets, such as that of {first}"),
        (false, None, _) => "cannot reach other nodes".to_owned(),
    }
}
