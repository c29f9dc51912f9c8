//! Decides whether the cluster is healthy and, if it is not, which node is at fault and why.
//! In: a snapshot. Out: a verdict with findings, the most important first.
//! Invariant: a stale report is not evidence, and a symptom that a cause explains gets no finding of its own.
//! Not here: reading the cluster, and formatting.

mod advice;
mod bgp;
mod blame;
mod cluster;
mod drained;
pub(crate) mod encryption;
mod evidence;
mod explained;
mod finding;
mod hosts;
mod links;
mod lost;
pub(crate) mod node_ports;
mod nodes;
mod ovn_advertisements;
mod peers;
mod routers;
mod service_ranges;
mod skipped;
mod symptoms;
#[cfg(test)]
pub(crate) mod tests;
mod underlay;
mod verdict;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use model::{Cause, NetworkName};
use serde::Serialize;

pub(crate) use self::advice::advice;
pub(crate) use self::evidence::{Evidence, Freshness, NodeEvidence, Session, is_conclusive};
use self::explained::Explained;
pub(crate) use self::finding::{Finding, list};
use self::nodes::{Context, Examination};
pub(crate) use self::skipped::skip_advice;
use self::symptoms::{Kind, Symptoms};
pub(crate) use self::underlay::FALLBACK_ADVICE;
use crate::facts::{NodeLine, Report};
use crate::snapshot::Snapshot;

/// The state of the cluster's pod traffic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(crate) enum State {
    /// Nothing is wrong or unknown.
    Healthy,
    /// A part is out of work, but pods reach each other.
    Degraded,
    /// Pods cannot reach each other.
    Broken,
    /// Something is wrong or missing, and the reports do not show whether pods reach each other.
    Unknown,
}

/// The result of the diagnosis.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Verdict {
    pub(crate) state: State,
    /// One line.
    pub(crate) message: String,
    /// The most important first.
    pub(crate) findings: Vec<Finding>,
}

/// A node's part in the verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) enum NodeState {
    /// A finding names the node.
    AtFault,
    /// It suffers from a cause elsewhere.
    Affected,
    /// It has not reported enough yet.
    Unknown,
    Healthy,
    /// It matches `no-hostsubnet-nodes`.
    Excluded,
}

impl Verdict {
    /// The findings that name the node, the most important first.
    pub(crate) fn findings_on(&self, node: &str) -> impl Iterator<Item = &Finding> {
        let findings = self.findings.iter();
        findings.filter(move |finding| finding.nodes().any(|named| named == node))
    }
}

/// The verdict, and what it was derived from.
#[derive(Debug)]
pub(crate) struct Diagnosis<'a> {
    pub(crate) evidence: Evidence<'a>,
    pub(crate) report: Report,
    pub(crate) verdict: Verdict,
    pub(crate) encryption: Option<encryption::Encryption>,
    states: BTreeMap<&'a str, NodeState>,
    /// The nodes that are silent and that no peer reaches.
    lost: BTreeSet<&'a str>,
    /// The nodes whose pods lose traffic, with the number of peers that they are known to lose it with.
    outage: BTreeMap<&'a str, usize>,
}

impl<'a> Diagnosis<'a> {
    pub(crate) fn of(snapshot: &'a Snapshot) -> Self {
        let (evidence, report) = (Evidence::of(snapshot), Report::of(snapshot));
        let symptoms = Symptoms::of(&evidence, &report);
        let lost = lost::nodes(&evidence, &symptoms);
        let outage = outage(&evidence, &symptoms, &lost);
        let (mut findings, states) = examine(snapshot, &evidence, &report, &symptoms, &lost);
        findings.extend(hosts::migration(&evidence));
        underlay::suggest_fallback(&evidence, &mut findings);
        // What breaks traffic with the most peers comes first.
        let most = outage.values().max().copied().unwrap_or(0);
        findings.sort_by_cached_key(|finding| {
            let peers = finding.nodes().map(|n| outage.get(n).copied().unwrap_or(0));
            let weight = peers.min().unwrap_or(most);
            (
                finding.kind() == Cause::MigrationInProgress
                    || (finding.kind() == Cause::AllNetworksUseGeneve && most > 0),
                Reverse(weight),
                finding.kind(),
            )
        });
        Self {
            encryption: encryption::Encryption::of(snapshot),
            verdict: verdict::of_cluster(&evidence, &report.networks, !outage.is_empty(), findings),
            evidence,
            report,
            states,
            lost,
            outage,
        }
    }

    pub(crate) fn state_of(&self, node: &str) -> NodeState {
        if self.evidence.is_excluded(node) {
            return NodeState::Excluded;
        }
        self.states.get(node).copied().unwrap_or(NodeState::Unknown)
    }

    /// Whether none of the node's reports is current, even if its Leases have not expired.
    pub(crate) fn is_lost(&self, node: &str) -> bool {
        self.lost.contains(node)
    }
}

/// All findings, in no order, and the state of each node.
fn examine<'a>(
    snapshot: &Snapshot,
    evidence: &Evidence<'a>,
    report: &Report,
    symptoms: &Symptoms<'a>,
    lost: &BTreeSet<&'a str>,
) -> (Vec<Finding>, BTreeMap<&'a str, NodeState>) {
    let is_installed = evidence.has_agents || snapshot.leader.is_some();
    let mut findings = cluster::blockers(snapshot, evidence, report, is_installed);
    let context = Context {
        now: evidence.now,
        has_agents: evidence.has_agents,
        is_unconfigured: !findings.is_empty(),
        networks: &cluster::routed_networks(report),
        allocated: &cluster::allocated_networks(snapshot, report),
    };
    let is_checked = evidence.has_agents
        && findings
            .iter()
            .all(|f| f.kind() != Cause::AllNetworksUseGeneve);
    let lines = report
        .nodes
        .iter()
        .filter(|n| !evidence.is_excluded(&n.name));
    let lines = lines.filter_map(|line| Some((evidence.node(&line.name)?, line)));
    let mut explained = Explained::default();
    for (node, line) in lines.clone() {
        let examination = Examination::new(node, context, &mut explained);
        findings.extend(examination.findings(line, lost.contains(node.name)));
    }
    findings.extend(service_ranges::overlaps(snapshot));
    ovn_advertisements::merge(evidence, &mut findings);
    findings.extend(peers::findings(evidence, symptoms, &mut explained));
    let all = symptoms.kinds().flat_map(|kind| symptoms.of_kind(kind));
    let involved: BTreeSet<&str> = all.flat_map(|s| [s.reporter, s.peer]).collect();
    let blamed = findings
        .iter()
        .filter(|finding| finding.kind() != Cause::Probing);
    let blamed: BTreeSet<String> = blamed.flat_map(Finding::nodes).map(Into::into).collect();
    let probing = findings.iter().flat_map(Finding::nodes);
    let probing: BTreeSet<String> = probing.map(Into::into).collect();
    let mut states = BTreeMap::new();
    for (node, line) in lines {
        let state = if blamed.contains(node.name) {
            NodeState::AtFault
        } else if involved.contains(node.name) || (is_checked && explained.has_node(node.name)) {
            NodeState::Affected
        } else if !is_checked || probing.contains(node.name) {
            NodeState::Unknown
        } else if is_well(node, line) {
            NodeState::Healthy
        } else if context.is_unconfigured {
            NodeState::Affected
        } else {
            findings.push(unattributed(node, line));
            NodeState::AtFault
        };
        states.insert(node.name, state);
    }
    findings.extend(cluster::others(snapshot, report, is_installed, &findings));
    if !evidence.has_agents {
        let message = "no node-agent reports, so routes and packets were not checked";
        findings.push(Finding::new(Cause::NoNodeAgents, message));
    }
    (findings, states)
}

fn is_well(node: &NodeEvidence<'_>, line: &NodeLine) -> bool {
    let default = node.network(NetworkName::default_network().as_str());
    let is_held_down = default.is_some_and(|network| node.is_held_down(network));
    line.is_well_except_for_routes()
        && (line.has_all_routes() || is_held_down)
        && !node.reports_outage()
}

/// The finding for a node that is not well although its report names no peer and no cause of its own.
fn unattributed(node: &NodeEvidence<'_>, line: &NodeLine) -> Finding {
    let networks = node.current_networks().iter();
    let mut conditions = networks.flat_map(|network| &network.conditions);
    let finding = match conditions.find(|condition| condition.status == "False") {
        Some(condition) => Finding::reported(condition),
        None if node.reports_outage() => {
            Finding::new(Cause::PeersUnreachable, "its pods cannot reach some peers")
        }
        None if line.expected.is_none() => {
            let message = "the node-agent has not reported the default network";
            Finding::new(Cause::AgentNotReporting, message)
        }
        None => Finding::new(Cause::RouteMissing, "some expected routes are missing"),
    };
    finding.on(node.name)
}

fn outage<'a>(
    evidence: &Evidence<'a>,
    symptoms: &Symptoms<'a>,
    lost: &BTreeSet<&'a str>,
) -> BTreeMap<&'a str, usize> {
    let unreachable = symptoms.of_kind(Kind::Unreachable);
    let unreachable = unreachable.chain(symptoms.of_kind(Kind::Overlay));
    let mut outage = blame::degrees(unreachable.map(|symptom| symptom.pair()));
    for node in evidence
        .nodes()
        .filter(|node| node.reports_outage() || hosts::has_outage(node))
    {
        outage.entry(node.name).or_insert(1);
    }
    outage.extend(lost.iter().map(|node| (*node, evidence.nodes().len())));
    outage
}
