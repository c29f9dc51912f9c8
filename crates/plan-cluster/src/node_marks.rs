//! Adopt mode: the label and the annotation that the cluster-manager derives for a Node from its node-agent's reports.
//! In: the Nodes, their boot IDs and heartbeats, and the time. Out: the changes, the most urgent first.
//! Invariant: a Node gets the label only after its node-agent has reported its host rules in the current boot.
//! Not here: their effects (`advertise::route_filter`, `plan_node::adopt::silent_peers`), and writing them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::node::{HOST_RULES_LABEL, Node, annotation};
use model::{NetworkName, NodeName, hash};

/// What is known about one node.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Member<'a> {
    /// The Node.
    pub node: &'a Node,
    /// The boot ID that its kubelet reports.
    pub boot: &'a str,
    /// Its node-agent's Lease is stale.
    pub is_silent: bool,
    /// It has the annotation [`annotation::AGENT_SILENT`].
    pub is_marked_silent: bool,
}

impl<'a> Member<'a> {
    /// A node whose node-agent reports.
    #[must_use]
    pub fn new(node: &'a Node, boot: &'a str) -> Self {
        Self {
            node,
            boot,
            is_silent: false,
            is_marked_silent: false,
        }
    }
}

/// A change of a Node's metadata. The variants are ordered by urgency.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Mark {
    RulesLost,
    Silent,
    Reporting,
    RulesInstalled(String),
}

/// One write to one Node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Change {
    mark: Mark,
    /// The Node.
    pub node: NodeName,
}

impl Change {
    /// The map in `metadata`, the key, and the new value. Without a value, the key is removed.
    #[must_use]
    pub fn entry(&self) -> (&'static str, &'static str, Option<&str>) {
        match &self.mark {
            Mark::RulesLost => ("labels", HOST_RULES_LABEL, None),
            Mark::RulesInstalled(boot) => ("labels", HOST_RULES_LABEL, Some(boot)),
            Mark::Silent => ("annotations", annotation::AGENT_SILENT, Some("true")),
            Mark::Reporting => ("annotations", annotation::AGENT_SILENT, None),
        }
    }
}

/// Remembers since when each node-agent has been silent while another one reported.
#[derive(Debug, Default)]
pub struct Planner {
    silent_since: BTreeMap<NodeName, Duration>,
}

impl Planner {
    /// The changes that are due. `now` is any monotonic clock.
    ///
    /// After an outage of the API server, all Leases are stale until each agent renews its own. A node therefore counts as silent
    /// only after `renewal`, the heartbeats' interval, has passed in which another node reported.
    pub fn plan(
        &mut self,
        members: &[Member<'_>],
        now: Duration,
        renewal: Duration,
    ) -> Vec<Change> {
        let before = std::mem::take(&mut self.silent_since);
        let has_witness = members.iter().any(|m| !m.is_silent && is_switched(m.node));
        let has_routes = members.iter().any(|member| is_ready(member.node));
        let mut changes = BTreeSet::new();
        for member in members {
            let name = &member.node.name;
            let is_silent = member.is_silent && is_switched(member.node);
            let mut silence = (member.is_marked_silent && !is_silent).then_some(Mark::Reporting);
            if is_silent && has_witness && !member.is_marked_silent {
                let since = before.get(name).copied().unwrap_or(now);
                self.silent_since.insert(name.clone(), since);
                silence = (now.saturating_sub(since) >= renewal).then_some(Mark::Silent);
            }
            let marks = silence.into_iter().chain(host_rules(member, has_routes));
            changes.extend(marks.map(|mark| Change {
                mark,
                node: name.clone(),
            }));
        }
        changes.into_iter().collect()
    }

    /// Whether a change can become due through time alone.
    #[must_use]
    pub fn is_waiting(&self) -> bool {
        !self.silent_since.is_empty()
    }
}

fn is_switched(node: &Node) -> bool {
    !node.underlay_ready.is_empty()
}

/// Whether the node-agent reports the default network's host rules in the current boot.
pub(crate) fn is_ready(node: &Node) -> bool {
    let default = NetworkName::default_network();
    node.underlay_ready.contains_key(&default)
}

/// A node that rolls back keeps the label. Its packets may still need the routes, and its node-agent keeps the rules for as long
/// as the routes exist. That ends with a reboot, with a silent agent, and with the last route.
fn host_rules(member: &Member<'_>, has_routes: bool) -> Option<Mark> {
    let label = member.node.labels.get(HOST_RULES_LABEL);
    // A boot ID need not be a valid label value.
    let boot = hash::short(member.boot);
    let is_current = label == Some(&boot);
    if is_ready(member.node) {
        return (!is_current).then_some(Mark::RulesInstalled(boot));
    }
    let stays = is_current && has_routes && !member.is_silent;
    (label.is_some() && !stays).then_some(Mark::RulesLost)
}

#[cfg(test)]
mod tests;
