//! `noverlay status`: one line for each node.
//! In: a snapshot. Out: lines with the values that each node last reported.
//! Invariant: the work is linear in the number of objects.
//! Not here: whether a report is stale, and who is at fault (`diagnosis`).

use std::collections::{BTreeMap, BTreeSet};

use api::frr_state::{BGPSessionState, FRRNodeState};
use api::heartbeat::{self, FRR_AGENT, NODE_AGENT};
use api::node_routes::{NetworkRoutes, NodeRoutesStatus};
use k8s_openapi::api::core::v1::Node as KubeNode;
use kube::ResourceExt;
use model::NetworkName;
use model::node::{Fact, Node};
use serde::Serialize;

use super::agents::Agents;
use super::paths;
use super::sessions::{self, Clock};
use crate::snapshot::Snapshot;

/// One node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeLine {
    /// Its name.
    pub name: String,
    /// `k8s.ovn.org/node-id`.
    pub node_id: Option<u32>,
    /// Its pod subnets of the default network.
    pub subnets: Vec<String>,
    /// The node's condition `Ready`; absent where nobody says. What is reported of a node that is not Ready is old.
    pub ready: Option<bool>,
    /// BGP sessions that are up.
    pub sessions_up: usize,
    /// BGP sessions in all that are reported.
    pub sessions: usize,
    /// The node has all its routes, and frr-k8s has not yet refreshed its first report of the sessions.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub sessions_pending: bool,
    /// FRRNodeState: success, or what is wrong; `unknown` where nobody tells.
    pub frr: String,
    /// Subnets of other nodes that have to be reachable; absent where the agent has not reported.
    pub expected: Option<i32>,
    /// How many of them kernel routes cover.
    pub in_kernel: Option<i32>,
    /// How many of them rows of the gateway router cover.
    pub in_ovn: Option<i32>,
    /// The first that are missing.
    pub missing: Vec<String>,
    /// Annotations that cannot be read, and conditions of its NodeRoutes that are False.
    pub problems: Vec<String>,
    /// What is as it should be and worth knowing: routes that are retained, those that are left out, and conditions of its
    /// NodeRoutes that are Unknown.
    pub notes: Vec<String>,
}

impl NodeLine {
    pub(crate) fn is_well(&self) -> bool {
        self.is_well_except_for_routes() && self.has_all_routes()
    }

    pub(crate) fn is_well_except_for_routes(&self) -> bool {
        self.ready == Some(true)
            && self.frr == "success"
            && (self.has_all_sessions() || self.sessions_pending)
            && self.problems.is_empty()
            && !self.subnets.is_empty()
    }

    pub(crate) fn has_all_sessions(&self) -> bool {
        self.sessions_up == self.sessions && self.knows_sessions()
    }

    pub(crate) fn has_all_routes(&self) -> bool {
        self.expected.is_some() && self.expected == self.in_kernel && self.expected == self.in_ovn
    }

    /// None at all are right only where there is no other node.
    pub(crate) fn knows_sessions(&self) -> bool {
        self.sessions > 0 || self.expected == Some(0)
    }
}

/// A line for each node, by name. `decoded` has the snapshot's nodes in the same order.
/// `is_tunneled`: the default network uses Geneve in build mode, so nodes report only their other networks.
/// `is_unrouted`: all networks use Geneve, so nodes may report none.
pub(super) fn lines(
    snapshot: &Snapshot,
    decoded: &[Node],
    is_tunneled: bool,
    is_unrouted: bool,
) -> Vec<NodeLine> {
    let agents = [NODE_AGENT, FRR_AGENT].map(|app| Agents::of(app, &snapshot.daemon_pods));
    let routes = snapshot.node_routes.iter();
    let routes: BTreeMap<String, _> = routes.map(|r| (r.name_any(), r)).collect();
    let states = snapshot.frr_states.iter();
    let states: BTreeMap<String, _> = states.map(|s| (s.name_any(), s)).collect();
    let leases: BTreeSet<_> = snapshot
        .leases
        .iter()
        .filter_map(heartbeat::holder)
        .collect();
    let mut by_node: BTreeMap<&str, Vec<&BGPSessionState>> = BTreeMap::new();
    for session in &snapshot.sessions {
        if let Some(node) = session.status.as_ref().and_then(|s| s.node.as_deref()) {
            by_node.entry(node).or_default().push(session);
        }
    }
    let clock = Clock::of(snapshot);
    let line = |node: (&KubeNode, &Node)| {
        let name = node.0.name_any();
        let own = by_node.get(name.as_str()).map_or(&[][..], Vec::as_slice);
        let status = routes.get(&name).and_then(|r| r.status.as_ref());
        let state = states.get(&name).copied();
        let has_lease = leases.contains(&(NODE_AGENT, name.as_str()));
        let mut line = node_line(node, status, state, own, &agents, has_lease);
        let expects_none = |all: &NodeRoutesStatus| match all.networks[..] {
            [] => is_unrouted,
            [_, ..] => is_tunneled,
        };
        if line.expected.is_none() && !own.is_empty() && status.is_some_and(expects_none) {
            (line.expected, line.in_kernel, line.in_ovn) = (Some(0), Some(0), Some(0));
        }
        if let Some(state) = state {
            allow_for_polling(&mut line, state, own, clock);
        }
        line
    };
    let mut lines: Vec<NodeLine> = snapshot.nodes.iter().zip(decoded).map(line).collect();
    lines.sort_by(|a, b| a.name.cmp(&b.name));
    lines
}

/// Adds to a node's line what follows from frr-k8s' polling interval. frr-agent reports every change at once.
fn allow_for_polling(
    line: &mut NodeLine,
    state: &FRRNodeState,
    sessions: &[&BGPSessionState],
    clock: Clock<'_>,
) {
    if sessions::is_from_frr_agent(state) || line.has_all_sessions() || line.expected.is_none() {
        return;
    }
    let are_new = sessions::are_new(state, sessions, clock);
    line.sessions_pending = are_new && line.expected > Some(0) && line.has_all_routes();
    let note = if line.sessions_pending {
        "all expected routes are present; frr-k8s confirms new BGP sessions within two minutes"
    } else {
        "frr-k8s reports BGP sessions every two minutes, so their state may be out of date"
    };
    line.notes.push(note.to_owned());
}

fn node_line(
    (object, node): (&KubeNode, &Node),
    routes: Option<&NodeRoutesStatus>,
    state: Option<&FRRNodeState>,
    sessions: &[&BGPSessionState],
    [node_agents, frr_agents]: &[Agents<'_>; 2],
    has_lease: bool,
) -> NodeLine {
    let name = node.name.to_string();
    let default = NetworkName::default_network();
    let report = routes.and_then(|s| s.networks.iter().find(|n| n.name == default.as_str()));
    let none = NetworkRoutes::default();
    let report = report.or((keeps_overlay(node, routes) && !sessions.is_empty()).then_some(&none));
    let networks = routes.into_iter().flat_map(|s| &s.networks);
    let conditions = networks.flat_map(|network| &network.conditions);
    let with = |status: &'static str| {
        let conditions = conditions.clone().filter(move |c| c.status == status);
        conditions.map(|c| format!("{}: {}", c.reason, c.message))
    };
    let is_up = |session: &&&BGPSessionState| sessions::is_established(session);
    let faults = [
        not_ready(object),
        ovn_route_advertisements(object),
        node_agents.fault(&name),
        frr_agents.fault(&name),
    ];
    let faults = faults
        .into_iter()
        .flatten()
        .chain(malformed_annotations(node));
    let no_pods = (node_agents.is_empty() && !has_lease).then(|| {
        "no node-agent pod found: cannot check whether the agent is still running".to_owned()
    });
    let subnets = node.subnets.known().and_then(|map| map.get(&default));
    NodeLine {
        node_id: node.node_id.known().copied(),
        subnets: subnets
            .into_iter()
            .flatten()
            .map(ToString::to_string)
            .collect(),
        sessions_up: sessions.iter().filter(is_up).count(),
        sessions: sessions.len(),
        sessions_pending: false,
        frr: state.map_or_else(|| "unknown".to_owned(), frr_word),
        expected: report.map(|r| r.expected),
        in_kernel: report.map(|r| r.in_kernel),
        in_ovn: report.map(|r| r.in_ovn),
        missing: report.map(|r| r.missing.clone()).unwrap_or_default(),
        problems: faults.chain(with("False")).collect(),
        notes: no_pods
            .into_iter()
            .chain(report.map(notes).unwrap_or_default())
            .chain(with("Unknown"))
            .chain(paths::notes(routes))
            .collect(),
        ready: node.ready,
        name,
    }
}

/// Whether a node is at work beside OVN-Kubernetes with the default network in the tunnels: of that it expects and reports no routes.
/// False while one of its no-overlay networks has no report.
fn keeps_overlay(node: &Node, routes: Option<&NodeRoutesStatus>) -> bool {
    let is_reported = |name: &NetworkName| {
        routes.is_some_and(|status| status.networks.iter().any(|n| n.name == name.as_str()))
    };
    !node.underlay_ready.is_empty()
        && node
            .past_the_tunnels()
            .all(|name| !name.is_default() && is_reported(name))
}

/// Why what is reported of a node may be as old as its last sign of life.
pub(crate) fn not_ready(node: &KubeNode) -> Option<String> {
    let conditions = node.status.as_ref().and_then(|s| s.conditions.as_ref());
    let mut conditions = conditions.into_iter().flatten();
    let Some(ready) = conditions.find(|c| c.type_ == "Ready") else {
        return Some("the Node has no Ready condition: its state is unknown".to_owned());
    };
    (ready.status != "True").then(|| {
        let why = ready.message.as_deref().unwrap_or_default();
        format!(
            "condition Ready is {} ({why}): the node's status may be stale",
            ready.status
        )
    })
}

/// The node-agent reports this even if it runs no network, and the cluster-manager then advertises nothing.
pub(crate) fn ovn_route_advertisements(node: &KubeNode) -> Option<String> {
    let key = model::node::annotation::OVN_ROUTE_ADVERTISEMENTS;
    (node.annotations().get(key)? == "enabled").then(|| {
        format!("OVN-Kubernetes has its own route advertisements enabled (annotation {key}), so noverlay advertises nothing new; see docs/migration.md")
    })
}

/// What a report says beside reachability.
fn notes(report: &NetworkRoutes) -> Vec<String> {
    let retained =
        (report.retained > 0).then(|| format!("{} imported routes are retained", report.retained));
    let skipped = report.skipped.iter().map(|s| {
        let more = usize::try_from(s.count).unwrap_or(0) > s.examples.len();
        let examples = s.examples.join(", ");
        let more = if more { ", ..." } else { "" };
        format!("{} not imported, {}: {examples}{more}", s.count, s.reason)
    });
    retained.into_iter().chain(skipped).collect()
}

/// Why the node's ID or subnets cannot be read.
pub(crate) fn malformed_annotations(node: &Node) -> Vec<String> {
    let messages = [malformed(&node.node_id), malformed(&node.subnets)];
    messages.into_iter().flatten().collect()
}

fn malformed<T>(fact: &Fact<T>) -> Option<String> {
    match fact {
        Fact::Malformed(why) => Some(why.clone()),
        Fact::Absent | Fact::Known(_) => None,
    }
}

fn frr_word(state: &FRRNodeState) -> String {
    let status = state.status.clone().unwrap_or_default();
    let results = [status.last_conversion_result, status.last_reload_result];
    results
        .into_iter()
        .map(|r| r.unwrap_or_else(|| "unknown".to_owned()))
        .find(|r| r != "success")
        .unwrap_or_else(|| "success".to_owned())
}
