//! What `noverlay status` shows: the report, with the verdict and each node's part in it.
//! In: a diagnosis, and the node to show. Out: the value that every format prints.
//! Invariant: the report's keys keep their last reported values and get a flag if stale; the added values are null instead.
//! Not here: layout.

use anyhow::Context;
use api::node_routes::NetworkRoutes;
use model::Cause;
use serde::Serialize;

use super::{AdvertisementLine, FabricLine, NetworkLine, NodeLine, Report};
use crate::diagnosis::{self, Diagnosis, NodeEvidence, NodeState, Session, Verdict};

/// The whole output.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct View<'a> {
    pub(super) verdict: Verdict,
    pub(super) nodes: Vec<NodeView<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) encryption: Option<&'a diagnosis::encryption::Encryption>,
    fabric: Option<&'a FabricLine>,
    networks: &'a [NetworkLine],
    route_advertisements: &'a [AdvertisementLine],
    definitions: &'a [String],
    #[serde(skip)]
    pub(super) report: &'a Report,
    /// One node was asked for.
    #[serde(skip)]
    pub(super) is_single: bool,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct NodeView<'a> {
    #[serde(flatten)]
    pub(super) line: &'a NodeLine,
    pub(super) state: NodeState,
    pub(super) mode: Option<&'a str>,
    pub(super) version: Option<&'a str>,
    /// The age of the node-agent's Lease.
    pub(super) report_age_seconds: Option<u64>,
    /// The age of frr-agent's Lease.
    pub(super) frr_report_age_seconds: Option<u64>,
    /// `expected`, `inKernel`, `inOvn` and `missing` may be out of date.
    pub(super) routes_stale: bool,
    /// `sessions`, `sessionsUp` and `frr` may be out of date.
    pub(super) sessions_stale: bool,
    /// The node-agent's conditions may be out of date.
    #[serde(skip)]
    pub(super) is_silent: bool,
    /// Sessions whose BFD is configured and not up.
    pub(super) bfd_down: Option<usize>,
    /// Whether the conntrack bypass is in use, if it is configured and the report is current.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) pod_bypass: Option<bool>,
    /// If the fast path applies to the node and the report is current.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) fast_path: Option<FastPathView<'a>>,
    /// The same for the connection cache.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) connection_cache: Option<FastPathView<'a>>,
    pub(super) networks: Vec<NetworkView<'a>>,
    /// Only if this node was asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) peers: Option<Vec<PeerView<'a>>>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct FastPathView<'a> {
    pub(super) in_use: bool,
    #[serde(skip)]
    pub(super) reason: &'a str,
    pub(super) message: &'a str,
}

/// One network on one node. The numbers count subnets of other nodes.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct NetworkView<'a> {
    pub(super) name: &'a str,
    pub(super) expected: Option<i32>,
    pub(super) in_kernel: Option<i32>,
    pub(super) in_ovn: Option<i32>,
    pub(super) paths: Option<PathCounts>,
    pub(super) unreachable: Option<i32>,
    pub(super) unreachable_nodes: &'a [String],
}

#[derive(Debug, Clone, Copy, Serialize)]
pub(super) struct PathCounts {
    pub(super) direct: i32,
    pub(super) host: i32,
    pub(super) tunnel: i32,
}

/// One BGP session.
#[derive(Debug, Serialize)]
pub(super) struct PeerView<'a> {
    pub(super) address: &'a str,
    pub(super) node: Option<&'a str>,
    pub(super) vrf: Option<&'a str>,
    pub(super) bgp: Option<&'a str>,
    pub(super) bfd: Option<&'a str>,
    /// Why the session is down, or provides no usable route.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) evidence: Option<String>,
}

impl<'a> View<'a> {
    /// Fails if there is no node with the name `only`.
    pub(super) fn of(diagnosis: &'a Diagnosis<'a>, only: Option<&str>) -> anyhow::Result<Self> {
        let (evidence, report) = (&diagnosis.evidence, &diagnosis.report);
        let verdict = match only {
            Some(name) => diagnosis.verdict_for(evidence.node(name).with_context(|| {
                let names: Vec<&str> = evidence.nodes().map(|node| node.name).collect();
                let names = diagnosis::list(&names);
                format!("node {name:?} not found; the cluster's nodes are: {names}")
            })?),
            None => diagnosis.verdict.clone(),
        };
        let lines = report.nodes.iter();
        let lines = lines.filter(|line| only.is_none_or(|name| name == line.name));
        let view = |line: &'a NodeLine| {
            let node = evidence.node(&line.name)?;
            Some(NodeView::of(diagnosis, node, line, only.is_some()))
        };
        Ok(Self {
            verdict,
            nodes: lines.filter_map(view).collect(),
            encryption: diagnosis.encryption.as_ref(),
            fabric: report.fabric.as_ref(),
            networks: &report.networks,
            route_advertisements: &report.route_advertisements,
            definitions: &report.definitions,
            report,
            is_single: only.is_some(),
        })
    }

    pub(super) fn forget_ages(&mut self) {
        for node in &mut self.nodes {
            (node.report_age_seconds, node.frr_report_age_seconds) = (None, None);
        }
    }
}

impl<'a> NodeView<'a> {
    fn of(
        diagnosis: &Diagnosis<'_>,
        node: &NodeEvidence<'a>,
        line: &'a NodeLine,
        with_peers: bool,
    ) -> Self {
        let is_lost = diagnosis.is_lost(node.name);
        let is_silent = is_lost || node.routes_are_stale();
        let routes_stale = is_lost || !node.route_counts_are_current();
        let sessions_stale = is_lost || node.sessions_are_stale();
        let networks = node.routes.into_iter().flat_map(|status| &status.networks);
        let network = |network| NetworkView::of(network, !routes_stale, !is_silent);
        let mut conditions = node
            .routes
            .into_iter()
            .flat_map(|status| &status.conditions);
        let shortcut = |kind: &str| {
            let condition = conditions.clone().find(|condition| condition.type_ == kind);
            condition
                .filter(|_| !is_silent)
                .map(|condition| FastPathView {
                    in_use: condition.status == "True",
                    reason: &condition.reason,
                    message: &condition.message,
                })
        };
        let [fast_path, connection_cache] =
            [api::reports::FAST_PATH, api::reports::CONNECTION_CACHE].map(shortcut);
        let bypass = conditions.find(|condition| condition.type_ == api::reports::POD_BYPASS);
        let sessions = node.sessions.iter();
        let bfd_down = sessions.clone().filter(|session| session.bfd_down).count();
        let mut reported = node.current_networks().iter();
        let lacks_routes = reported.any(|network| network.in_kernel < network.expected);
        let peers = sessions.map(|session| PeerView::of(session, !sessions_stale, lacks_routes));
        Self {
            line,
            state: diagnosis.state_of(node.name),
            mode: node.mode_name(),
            version: node.routes.and_then(|status| status.version.as_deref()),
            report_age_seconds: node.agent.seconds(),
            frr_report_age_seconds: node.frr_agent.seconds(),
            routes_stale,
            sessions_stale,
            is_silent,
            bfd_down: (!sessions_stale && line.knows_sessions()).then_some(bfd_down),
            fast_path,
            connection_cache,
            pod_bypass: bypass
                .filter(|_| !is_silent)
                .map(|condition| condition.status == "True"),
            networks: networks.map(network).collect(),
            peers: with_peers.then(|| peers.collect()),
        }
    }
}

impl<'a> NetworkView<'a> {
    fn of(network: &'a NetworkRoutes, has_counts: bool, has_probes: bool) -> Self {
        let paths = network.paths.as_ref().filter(|_| has_probes);
        let is_known = diagnosis::is_conclusive(network);
        let probed = paths.filter(|paths| is_known || paths.unreachable > 0);
        Self {
            name: &network.name,
            expected: has_counts.then_some(network.expected),
            in_kernel: has_counts.then_some(network.in_kernel),
            in_ovn: has_counts.then_some(network.in_ovn),
            paths: paths.map(|paths| PathCounts {
                direct: paths.direct,
                host: paths.host,
                tunnel: paths.tunnel,
            }),
            unreachable: probed.map(|paths| paths.unreachable),
            unreachable_nodes: probed.map_or(&[], |paths| &paths.unreachable_nodes),
        }
    }
}

impl<'a> PeerView<'a> {
    fn of(session: &Session<'a>, is_current: bool, lacks_routes: bool) -> Self {
        let status = session.state.status.as_ref();
        let bfd = status.and_then(|status| status.bfd_status.as_deref());
        let vrf = status.and_then(|status| status.vrf.as_deref());
        Self {
            address: session.address,
            node: session.peer,
            vrf: vrf.filter(|vrf| !vrf.is_empty()),
            bgp: is_current.then_some(session.bgp),
            bfd: bfd.filter(|_| is_current),
            evidence: session
                .mistake()
                .filter(|_| is_current)
                // A router that only receives routes, as with MetalLB, has nothing to send.
                .filter(|(cause, _)| lacks_routes || *cause != Cause::BgpRoutesNotSent)
                .map(|(_, text)| text),
        }
    }
}
