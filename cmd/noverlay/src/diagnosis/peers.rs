//! Turns what nodes report about each other into findings.
//! In: the symptoms, and the causes that are already known. Out: findings for the symptoms that these do not explain.
//! Invariant: every symptom is either explained or part of a finding.
//! Not here: which end is at fault (`blame`), causes that a node reports about itself (`nodes`).

use std::collections::{BTreeMap, BTreeSet};

use model::cause::{Cause, Step};

use super::blame::{self, Blame};
use super::evidence::{Evidence, NodeEvidence};
use super::explained::{Effect, Explained};
use super::links;
use super::skipped::skip_advice;
use super::symptoms::{Detail, Kind, Symptom, Symptoms};
use super::{Finding, list};
use crate::facts::sessions::is_from_frr_agent;

pub(super) fn findings<'a>(
    evidence: &Evidence<'a>,
    symptoms: &Symptoms<'a>,
    explained: &mut Explained<'a>,
) -> Vec<Finding> {
    let sessions = evidence.nodes().flat_map(|node| {
        let sessions = node.sessions.iter();
        sessions.map(|session| (node.name, session.peer_name()))
    });
    let session_peers = blame::degrees(sessions);
    let other_nodes = evidence.nodes().len().saturating_sub(1);
    explain_isolated_nodes(evidence, symptoms, explained);
    let mut findings = Vec::new();
    for kind in symptoms.kinds() {
        let mut all: Vec<Symptom<'a>> = symptoms.of_kind(kind).collect();
        findings.extend(super::routers::take(evidence, kind, &mut all, explained));
        if kind == Kind::Session {
            let (known, mut open) = all.into_iter().partition(|s| explained.covers(kind, s));
            findings.extend(links::take(evidence, &mut open));
            all = [known, open].concat();
        }
        let is_explained = |symptom: &Symptom<'a>| explained.covers(kind, symptom);
        let peers = |end: &'a str| {
            if matches!(kind, Kind::Session | Kind::Bfd) {
                session_peers.get(end).copied().unwrap_or(0)
            } else {
                other_nodes
            }
        };
        let blame = if matches!(kind, Kind::Import | Kind::Dropped) {
            all.retain(|symptom| !is_explained(symptom));
            blame::reporters(&all)
        } else {
            blame::blame(&all, is_explained, peers, |end| symptoms.extent(kind, end))
        };
        findings.extend(describe(evidence, kind, &blame));
        for (node, own) in blame.nodes.iter().filter(|_| kind != Kind::Bfd) {
            explained.add(node, Effect::Traffic, common_network(own));
        }
        for symptom in symptoms.of_kind(kind) {
            explained.add_pair(kind, &symptom);
        }
    }
    findings
}

/// A node without any established session loses the routes of all nodes, even if a route reflector is at fault.
fn explain_isolated_nodes<'a>(
    evidence: &Evidence<'a>,
    symptoms: &Symptoms<'a>,
    explained: &mut Explained<'a>,
) {
    let reporters = symptoms.of_kind(Kind::Session).map(|s| s.reporter);
    let reporters: BTreeSet<&str> = reporters.collect();
    for node in reporters.into_iter().filter_map(|name| evidence.node(name)) {
        if node.sessions.iter().all(|session| !session.established) {
            explained.add(node.name, Effect::Traffic, None);
        }
    }
}

fn common_network<'a>(symptoms: &[Symptom<'a>]) -> Option<&'a str> {
    let network = symptoms.first()?.network;
    network.filter(|_| symptoms.iter().all(|symptom| symptom.network == network))
}

fn describe(evidence: &Evidence<'_>, kind: Kind, blame: &Blame<'_>) -> Vec<Finding> {
    let name = |end: &str| match evidence.node(end) {
        None if matches!(kind, Kind::Session | Kind::Bfd) => {
            match api::reports::peer_address(end) {
                Some(ip) => format!("external peer {ip}"),
                None => format!("the router on link {end}"),
            }
        }
        Some(_) | None => end.to_owned(),
    };
    let node = |end: &str| evidence.node(end).map(|node| node.name.to_owned());
    let finding = |symptoms: &[Symptom<'_>], between: String, is_several: bool| {
        let (cause, mut message) = message(kind, symptoms, &between, is_several);
        let reporters = symptoms.iter().filter_map(|s| evidence.node(s.reporter));
        let mut networks = reporters.clone().flat_map(NodeEvidence::current_networks);
        if kind == Kind::Session
            && networks.all(|n| n.in_kernel >= n.expected && (n.imported > 0 || n.expected == 0))
        {
            message.push_str(
                "; graceful restart keeps the routes only for a limited time, 120 s by default",
            );
        }
        let is_polled = reporters
            .filter_map(|n| n.frr)
            .any(|s| !is_from_frr_agent(s));
        if is_polled && matches!(kind, Kind::Session | Kind::Bfd) {
            message.push_str("; frr-k8s updates this only every two minutes");
        }
        let finding = Finding::new(cause, message).in_network(common_network(symptoms));
        if matches!(kind, Kind::Import | Kind::Steering) {
            not_imported(evidence, symptoms, finding)
        } else {
            finding
        }
    };
    let mut findings = Vec::new();
    for (end, symptoms) in &blame.nodes {
        let others = ends(symptoms).into_keys().filter(|other| other != end);
        let others: Vec<String> = others.map(name).collect();
        let peers = if others.len() > 1 { "its peers " } else { "" };
        let between = format!("{} and {peers}{}", name(end), list(&others));
        findings.push(Finding {
            node: node(end),
            ..finding(symptoms, between, others.len() > 1)
        });
    }
    for symptom in &blame.pairs {
        let between = format!("{} and {}", symptom.reporter, name(symptom.peer));
        findings.push(Finding {
            node: node(symptom.reporter),
            peer: node(symptom.peer),
            ..finding(&[*symptom], between, false)
        });
    }
    if !blame.widespread.is_empty() {
        let names: Vec<String> = ends(&blame.widespread).into_keys().map(name).collect();
        findings.push(finding(&blame.widespread, list(&names), true));
    }
    findings
}

/// The kernel has the route, so BGP filters are not the cause.
fn not_imported(
    evidence: &Evidence<'_>,
    symptoms: &[Symptom<'_>],
    mut finding: Finding,
) -> Finding {
    let advice = symptoms.first().and_then(|symptom| {
        let Detail::Gap(gap) = symptom.detail else {
            return None;
        };
        let networks = evidence.node(symptom.reporter)?.current_networks().iter();
        let mut lacking = networks.filter(|network| api::reports::gaps(network).contains(&gap));
        lacking.find_map(|network| skip_advice(network, gap.subnet))
    });
    let general = "Run noverlay why for the two nodes, and read the node-agent's log.";
    finding.fix = advice.map_or(general, |(_, fix)| fix).to_owned();
    finding
        .message
        .extend(advice.map(|(reason, _)| format!("; it skips routes as {reason}")));
    "docs/troubleshooting.md#a-route-is-missing-from-ovn".clone_into(&mut finding.docs);
    finding.at_step(Step::OvnRoute)
}

fn ends<'a>(symptoms: &[Symptom<'a>]) -> BTreeMap<&'a str, usize> {
    blame::degrees(symptoms.iter().map(Symptom::pair))
}

/// The cause and the message. `is_several`: more than one pair of nodes fails.
fn message(
    kind: Kind,
    symptoms: &[Symptom<'_>],
    between: &str,
    is_several: bool,
) -> (Cause, String) {
    let (reporter, detail) = symptoms
        .first()
        .map(|s| (s.reporter, s.detail.to_string()))
        .unwrap_or_default();
    match kind {
        Kind::LargeProbe => (
            Cause::LargePacketsLost,
            format!("small probes pass between {between}, but probes at the pod MTU are lost"),
        ),
        Kind::PathMtu => (Cause::PathTooNarrow, detail),
        Kind::Session => (
            Cause::BgpSessionsDown,
            format!("BGP is down between {between}"),
        ),
        Kind::Bfd => (
            Cause::BfdDown,
            format!(
                "BFD is down between {between} although BGP is established, so a node failure would be detected late"
            ),
        ),
        Kind::Import | Kind::KernelRoute | Kind::Steering => (
            Cause::RouteMissing,
            format!("routes are missing between {between}; {reporter} lacks {detail}"),
        ),
        Kind::Dropped => (
            Cause::DroppedOnHost,
            format!("probes between {between} enter the host of {reporter} but do not leave it"),
        ),
        Kind::Probe => (
            if is_several {
                Cause::NoPeerReplies
            } else {
                Cause::NoReply
            },
            format!("probes between the pod subnets of {between} get no reply"),
        ),
        Kind::Overlay => (
            Cause::TunnelDown,
            format!(
                "Geneve is down between {between}, so Geneve networks and EgressIPs lose traffic"
            ),
        ),
        Kind::Tunnel => (
            Cause::TunnelDown,
            format!("Geneve is down between {between}, so hosts do not reach remote pods"),
        ),
        Kind::Unreachable => (
            Cause::PeersUnreachable,
            format!("pod traffic is lost between {between}"),
        ),
    }
}
