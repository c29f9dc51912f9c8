//! Finds the nodes that are cut off or powered off.
//! In: the evidence and the symptoms. Out: names of nodes.
//! Invariant: silence alone is not enough; the node's peers must have lost it too.
//! Not here: nodes that still report.

use std::collections::{BTreeMap, BTreeSet};

use super::evidence::{Evidence, Freshness, NodeEvidence};
use super::symptoms::{Kind, Symptoms};

/// What the peers of one node say.
#[derive(Debug, Default, Clone, Copy)]
struct Votes {
    lost: usize,
    /// Those of `lost` whose lists are complete.
    lost_in_complete_lists: usize,
}

pub(super) fn nodes<'a>(evidence: &Evidence<'a>, symptoms: &Symptoms<'a>) -> BTreeSet<&'a str> {
    let witnesses: BTreeMap<&str, Kind> = (evidence.nodes())
        .filter_map(|node| Some((node.name, testimony(node)?)))
        .collect();
    let complete: BTreeSet<&str> = (witnesses.iter())
        .filter(|(name, kind)| symptoms.extent(**kind, name).is_none())
        .map(|(name, _)| *name)
        .collect();
    let mut votes: BTreeMap<&str, Votes> = BTreeMap::new();
    for kind in [Kind::Unreachable, Kind::KernelRoute, Kind::Overlay] {
        for symptom in symptoms.of_kind(kind) {
            let answers = symptoms.has(Kind::LargeProbe, symptom.reporter, symptom.peer);
            if witnesses.get(symptom.reporter) == Some(&kind) && !answers {
                let votes = votes.entry(symptom.peer).or_default();
                votes.lost += 1;
                votes.lost_in_complete_lists += usize::from(complete.contains(symptom.reporter));
            }
        }
    }
    let disconnected: BTreeSet<&str> = symptoms.of_kind(Kind::Session).map(|s| s.peer).collect();
    let is_lost = |node: &&NodeEvidence<'a>| {
        let votes = votes.get(node.name).copied().unwrap_or_default();
        let others = complete.len() - usize::from(complete.contains(node.name));
        let reached_by = others.saturating_sub(votes.lost_in_complete_lists);
        let is_disconnected = disconnected.contains(node.name);
        if node.routes_are_stale() {
            // The Lease of frr-agent may expire a few seconds later.
            let is_silent = !matches!(node.frr_agent, Freshness::Fresh(_))
                || (is_disconnected && claims_all_sessions(node));
            is_silent && (votes.lost > reached_by || (reached_by == 0 && is_disconnected))
        } else {
            is_disconnected && votes.lost > reached_by && has_noticed_nothing(node)
        }
    };
    evidence.nodes().filter(is_lost).map(|n| n.name).collect()
}

/// The kind of symptom by which the node shows that it has lost a peer. Without probes, a missing route is the best evidence.
fn testimony(node: &NodeEvidence<'_>) -> Option<Kind> {
    if !node.current_networks().iter().any(|n| n.expected > 0) {
        node.tunnels().map(|_| Kind::Overlay)
    } else if node.is_probed() {
        Some(Kind::Unreachable)
    } else {
        Some(Kind::KernelRoute)
    }
}

/// A node that reports no trouble while its peers have lost it has stopped reporting, even if it has no expired Lease.
fn has_noticed_nothing(node: &NodeEvidence<'_>) -> bool {
    let networks = node.current_networks();
    !networks.is_empty()
        && !node.reports_outage()
        && claims_all_sessions(node)
        && networks.iter().all(|n| n.in_kernel == n.expected)
}

fn claims_all_sessions(node: &NodeEvidence<'_>) -> bool {
    !node.sessions.is_empty() && node.sessions.iter().all(|session| session.established)
}
