//! Decides when a changed NodeRoutes report is written.
//!
//! A joining node changes the report of every other node several times. Changes that concern only counts, or nodes that have just
//! joined, wait for this node's turn, which comes once per [`report_period`]. All others are written immediately. A new node that
//! does not work still reports that itself, or is missed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::heartbeat::{JOINING, report_period};
use api::node_routes::{NetworkRoutes, NodeRoutesStatus, PATHS_VERIFIED, READY};
use model::{NodeName, hash};
use tokio::time::Instant;

/// A report lists this many faults of each kind.
const LISTED: usize = 10;
/// One node can add this many faults of a kind: two paths in each of two families.
const FAULTS_PER_NODE: usize = 4;

type Joining<'a> = BTreeSet<&'a str>;

pub(super) struct Pacer {
    /// This node's place in a period, in thousandths.
    place: u32,
    /// When each node appeared. `None` for those of the first list.
    nodes: BTreeMap<NodeName, Option<Instant>>,
    /// The last turn, or the one that a change is waiting for.
    turn: Option<Instant>,
    is_waiting: bool,
}

impl Pacer {
    pub(super) fn new(node: &NodeName) -> Self {
        let place = u32::try_from(hash::fnv1a64(node.as_str()) % 1000).unwrap_or(0);
        Self {
            place,
            nodes: BTreeMap::new(),
            turn: None,
            is_waiting: false,
        }
    }

    pub(super) fn set_nodes(&mut self, nodes: &BTreeSet<NodeName>, now: Instant) {
        let appeared = (!self.nodes.is_empty()).then_some(now);
        self.nodes.retain(|name, _| nodes.contains(name));
        for name in nodes {
            self.nodes.entry(name.clone()).or_insert(appeared);
        }
    }

    /// The time until which `wanted` must wait, if any.
    pub(super) fn delay(
        &mut self,
        written: &NodeRoutesStatus,
        wanted: &NodeRoutesStatus,
        now: Instant,
    ) -> Option<Instant> {
        let was_waiting = std::mem::take(&mut self.is_waiting);
        let period = report_period(self.nodes.len());
        let recent = self
            .nodes
            .iter()
            .filter(|(_, at)| at.is_some_and(|at| now < at + JOINING));
        let joining = recent.map(|(name, _)| name.as_str()).collect();
        if period == Duration::ZERO || written == wanted || !is_routine(written, wanted, &joining) {
            return None;
        }
        let turn = match self.turn {
            Some(turn) if was_waiting || now < turn => turn,
            Some(turn) if now < turn + period => turn + period,
            _ => now + period * self.place / 1000,
        };
        (self.turn, self.is_waiting) = (Some(turn), now < turn);
        self.is_waiting.then_some(turn)
    }
}

fn is_routine(
    written: &NodeRoutesStatus,
    wanted: &NodeRoutesStatus,
    joining: &Joining<'_>,
) -> bool {
    let mut networks = written.networks.iter().zip(&wanted.networks);
    without_peers(written, joining) == without_peers(wanted, joining)
        && networks.all(|(a, b)| has_same_faults([a, b], joining))
}

/// The report without counts, lists of faulty peers, and the conditions that only summarize those.
fn without_peers(status: &NodeRoutesStatus, joining: &Joining<'_>) -> NodeRoutesStatus {
    let mut status = status.clone();
    status
        .conditions
        .retain(|condition| condition.type_ != READY);
    for tunnel in status.tunnels.iter_mut().filter(|_| !joining.is_empty()) {
        tunnel.waiting = None;
    }
    for network in &mut status.networks {
        (
            network.expected,
            network.in_kernel,
            network.in_ovn,
            network.imported,
        ) = (0, 0, 0, 0);
        network.digest.clear();
        network.missing.clear();
        network.missing_routes.clear();
        network.skipped.clear();
        let failures = network
            .paths
            .as_mut()
            .map(std::mem::take)
            .unwrap_or_default()
            .failures;
        let is_summary = |reason: &str| {
            reason == "Verified" || failures.iter().any(|failure| failure.cause == reason)
        };
        network
            .conditions
            .retain(|c| c.type_ != PATHS_VERIFIED || !is_summary(&c.reason));
    }
    status
}

fn has_same_faults(networks: [&NetworkRoutes; 2], joining: &Joining<'_>) -> bool {
    let paths = networks.map(|network| network.paths.clone().unwrap_or_default());
    let gaps = networks.map(|n| {
        (
            n.expected.saturating_sub(n.in_kernel.min(n.in_ovn)),
            &*n.missing_routes,
        )
    });
    let failures = paths.each_ref().map(|p| (p.failed, &*p.failures));
    let unreachable = paths
        .each_ref()
        .map(|p| (p.unreachable, &*p.unreachable_nodes));
    // A written report that counts a new node as healthy must not outlast that node's failure.
    let has_worsened = networks[0].expected == networks[1].expected
        && (gaps[0].0 < gaps[1].0 || gaps[0].0 == 0 && failures[0].0 < failures[1].0);
    !has_worsened
        && are_same(gaps, |gap| &gap.node, joining)
        && are_same(failures, |failure| &failure.node, joining)
        && are_same(unreachable, |node| node, joining)
}

/// Whether the joining nodes can explain the difference between two lists of faults, each with its total.
fn are_same<T: PartialEq>(
    lists: [(i32, &[T]); 2],
    node: fn(&T) -> &String,
    joining: &Joining<'_>,
) -> bool {
    let [(total_a, all_a), (total_b, all_b)] = lists;
    let [a, b] = [all_a, all_b].map(|all| {
        Vec::from_iter(
            all.iter()
                .filter(|fault| !joining.contains(node(fault).as_str())),
        )
    });
    // Their entries can push others out of a full list.
    let is_listed_alike = a == b
        || all_a.len() >= LISTED && b.starts_with(&a)
        || all_b.len() >= LISTED && a.starts_with(&b);
    is_listed_alike
        && usize::try_from(total_a.abs_diff(total_b))
            .is_ok_and(|change| change <= FAULTS_PER_NODE * joining.len())
}

#[cfg(test)]
mod tests;
