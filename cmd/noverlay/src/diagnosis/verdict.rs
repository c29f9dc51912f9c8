//! Sums findings up in a state and one line, for the cluster or for one node.
//! In: the evidence, and the findings in their order. Out: a verdict.
//! Invariant: the state is Healthy only without findings, and Degraded only if probes cover every pair of nodes.
//! Not here: the findings themselves.

use std::collections::BTreeSet;

use api::cluster_user_defined_network::Transport;
use model::Cause;

use super::{
    Diagnosis, Evidence, Finding, Freshness, NodeEvidence, NodeState, State, Verdict, list,
};
use crate::facts::NetworkLine;

pub(super) fn of_cluster(
    evidence: &Evidence<'_>,
    networks: &[NetworkLine],
    has_outage: bool,
    findings: Vec<Finding>,
) -> Verdict {
    let with_pods = evidence.nodes().filter(|node| has_subnets(node));
    let unprobed = with_pods.clone().filter(|node| !node.is_probed()).count();
    // A probe needs both directions, so in build mode the peers of one silent node vouch for it.
    let is_probed = unprobed <= 1
        && unprobed < with_pods.clone().count()
        && !with_pods.clone().any(|node| evidence.is_unverifiable(node));
    let state = state(&findings, has_outage, is_probed);
    let mut message = match state {
        State::Healthy => healthy(&evidence.nodes().collect::<Vec<_>>()),
        State::Degraded | State::Broken | State::Unknown => unhealthy(state, &findings),
    };
    message.extend(geneve_note(state, evidence, networks));
    Verdict {
        state,
        message,
        findings,
    }
}

impl Diagnosis<'_> {
    /// The verdict for one node: its own findings, the cluster's, and those of other nodes if it is affected.
    pub(crate) fn verdict_for(&self, node: &NodeEvidence<'_>) -> Verdict {
        if self.evidence.is_excluded(node.name) {
            return Verdict {
                state: State::Healthy,
                message: format!(
                    "{} matches no-hostsubnet-nodes and needs no routes",
                    node.name
                ),
                findings: Vec::new(),
            };
        }
        let has_outage = self.outage.contains_key(node.name);
        let is_affected = has_outage || self.state_of(node.name) == NodeState::Affected;
        let is_elsewhere = |finding: &&Finding| {
            finding.nodes().all(|named| named != node.name)
                && (is_affected || finding.node.is_none())
        };
        let elsewhere = self.verdict.findings.iter().filter(is_elsewhere);
        let findings = self.verdict.findings_on(node.name).chain(elsewhere);
        let findings: Vec<Finding> = findings.cloned().collect();
        let is_probed = node.is_probed() || self.verdict.state == State::Degraded;
        let state = state(&findings, has_outage, is_probed);
        let mut message = match (state, self.verdict.state) {
            (State::Healthy, State::Healthy) => healthy(&[node]),
            (State::Healthy, cluster) => {
                format!("{}; the cluster is {cluster:?}", healthy(&[node]))
            }
            _ => unhealthy(state, &findings),
        };
        message.extend(geneve_note(state, &self.evidence, &self.report.networks));
        Verdict {
            state,
            message,
            findings,
        }
    }
}

/// Limits a verdict that pods reach each other to the networks that probes cover.
fn geneve_note(state: State, evidence: &Evidence<'_>, networks: &[NetworkLine]) -> Option<String> {
    let mut nodes = evidence.nodes().filter(|node| has_subnets(node));
    let extent = match nodes.clone().find(|node| node.tunnels().is_some()) {
        Some(first) if nodes.all(|node| first.probes_tunnel_to(node)) => return None,
        Some(_) => " between all nodes",
        None => "",
    };
    let geneve = networks
        .iter()
        .filter(|line| line.transport == Some(Transport::Geneve));
    let names: Vec<&str> = geneve.map(|line| line.name.as_str()).collect();
    (matches!(state, State::Healthy | State::Degraded) && !names.is_empty()).then(|| {
        format!(
            "; Geneve networks are not probed{extent} ({})",
            list(&names)
        )
    })
}

fn has_subnets(node: &NodeEvidence<'_>) -> bool {
    let subnets = node.node.subnets.known();
    subnets.is_some_and(|subnets| !subnets.is_empty())
}

fn state(findings: &[Finding], has_outage: bool, is_probed: bool) -> State {
    let is_only_unknown = |f: &Finding| {
        [
            Cause::Probing,
            Cause::MalformedObject,
            Cause::NetworkNotReported,
            Cause::AllNetworksUseGeneve,
        ]
        .contains(&f.kind())
    };
    if findings.is_empty() {
        State::Healthy
    } else if findings.iter().any(|f| f.kind() == Cause::CrdOutdated) {
        State::Unknown
    } else if has_outage {
        State::Broken
    } else if is_probed && !findings.iter().all(is_only_unknown) {
        State::Degraded
    } else {
        State::Unknown
    }
}

/// Says what was checked, and what could not be.
fn healthy(nodes: &[&NodeEvidence<'_>]) -> String {
    let mut message = match nodes {
        [node] => format!("{} has its BGP sessions and routes", node.name),
        _ => format!(
            "all {} nodes have their BGP sessions and routes",
            nodes.len()
        ),
    };
    let on = |count: usize| match count == nodes.len() {
        true => String::new(),
        false => format!(" on {count} of them"),
    };
    match nodes.iter().filter(|node| !node.is_probed()).count() {
        0 => message.push_str(", and probes reach every peer"),
        count => message.push_str(&format!("; packets were not probed{}", on(count))),
    }
    let uses_tunnel = |node: &NodeEvidence<'_>| {
        let mut networks = node.current_networks().iter();
        networks.any(|network| node.is_held_down(network))
    };
    match nodes.iter().filter(|node| uses_tunnel(node)).count() {
        0 => {}
        count => message.push_str(&format!(
            "; some traffic still uses the tunnel{}",
            on(count)
        )),
    }
    let indirect: Vec<Finding> = nodes
        .iter()
        .filter_map(|node| node.unused_direct_path())
        .collect();
    for cause in indirect.iter().map(Finding::kind).collect::<BTreeSet<_>>() {
        let alike = indirect.iter().filter(|finding| finding.kind() == cause);
        let names: Vec<&str> = alike.flat_map(Finding::nodes).collect();
        message.push_str(&format!(
            "; some traffic cannot use the direct path ({} on {})",
            cause.name(),
            list(&names)
        ));
    }
    message.extend(super::routers::default_route_note(nodes));
    let undated = nodes.iter().filter(|node| node.agent == Freshness::Unknown);
    match undated.count() {
        0 => {}
        count => message.push_str(&format!("; the age of reports is unknown{}", on(count))),
    }
    message
}

fn unhealthy(state: State, findings: &[Finding]) -> String {
    let denies_new_pods = findings
        .iter()
        .any(|f| f.kind() == Cause::UnknownClientsDenied);
    let traffic = match state {
        State::Degraded if denies_new_pods => "a policy may drop the connections of new pods",
        State::Degraded if findings.iter().any(super::hosts::escapes_probes) => {
            "probes pass, but pods or Services may lose traffic"
        }
        State::Healthy | State::Degraded => "pods still reach each other",
        State::Broken => "some pods cannot reach each other",
        State::Unknown => "it is not known whether pods reach each other",
    };
    let Some(first) = findings.first() else {
        return traffic.to_owned();
    };
    if first.kind() == Cause::AllNetworksUseGeneve {
        return first.message.clone();
    }
    let place = match (&first.node, &first.peer) {
        (Some(node), Some(peer)) => format!(" between {node} and {peer}"),
        (Some(node), None) => format!(" on {node}"),
        (None, _) => String::new(),
    };
    let more = match findings.len() - 1 {
        0 => String::new(),
        1 => " and 1 more finding".to_owned(),
        more => format!(" and {more} more findings"),
    };
    format!("{}{place}{more}; {traffic}", first.cause)
}
