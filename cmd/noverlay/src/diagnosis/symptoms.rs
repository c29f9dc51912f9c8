//! Collects what nodes report about their peers.
//! In: the evidence. Out: one symptom for each reporter, peer and kind.
//! Invariant: only current reports count, and a list that was cut off is known to be incomplete.
//! Not here: who is at fault (`blame`).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use api::node_routes::{NetworkRoutes, Paths};
use api::reports;
use model::Cause;
use model::gap::{Absence, Gap};
use settings::OvnTopology;

use super::evidence::{Evidence, NodeEvidence};
use crate::facts::Report;

/// NodeRoutes names at most this many unreachable nodes.
const LISTED: usize = 10;

/// What fails between two nodes. An earlier kind explains the later ones, except for `Bfd`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    /// Only small probes are answered.
    LargeProbe,
    /// The path MTU between the nodes' own addresses is too small.
    PathMtu,
    Session,
    Bfd,
    /// Build mode: the reporter has a kernel route that it has not imported into OVN.
    Import,
    KernelRoute,
    /// Probes do not leave the reporter's host.
    Dropped,
    Probe,
    /// Adopt mode: a subnet with a kernel route is not steered, which follows from failed probes.
    Steering,
    Unreachable,
    /// Build mode: the tunnel fails while Geneve networks depend on it.
    Overlay,
    /// Adopt mode: only the tunnel fails.
    Tunnel,
}

/// One node's report about one peer.
#[derive(Debug, Clone, Copy)]
pub(super) struct Symptom<'a> {
    pub(super) reporter: &'a str,
    /// A node's name, or an external BGP peer.
    pub(super) peer: &'a str,
    /// Absent if several networks, or none in particular, are concerned.
    pub(super) network: Option<&'a str>,
    pub(super) detail: Detail<'a>,
}

/// What a finding's message quotes.
#[derive(Debug, Clone, Copy)]
pub(super) enum Detail<'a> {
    None,
    Message(&'a str),
    Gap(Gap<&'a str>),
}

impl fmt::Display for Detail<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => Ok(()),
            Self::Message(message) => f.write_str(message),
            Self::Gap(gap) => write!(f, "{gap}"),
        }
    }
}

impl<'a> Symptom<'a> {
    /// Both ends, in an order that does not depend on who reports.
    pub(super) fn pair(&self) -> (&'a str, &'a str) {
        (self.reporter.min(self.peer), self.reporter.max(self.peer))
    }
}

/// The symptoms of a cluster.
#[derive(Debug, Default)]
pub(super) struct Symptoms<'a> {
    by_kind: BTreeMap<Kind, BTreeMap<(&'a str, &'a str), Symptom<'a>>>,
    /// For lists that were cut off: an estimate of how many peers the whole list names.
    extents: BTreeMap<(Kind, &'a str), usize>,
}

impl<'a> Symptoms<'a> {
    pub(super) fn of(evidence: &Evidence<'a>, report: &Report) -> Self {
        let pending = report.nodes.iter().filter(|line| line.sessions_pending);
        let pending: BTreeSet<&str> = pending.map(|line| line.name.as_str()).collect();
        let mut all = Self::default();
        for node in evidence.nodes() {
            for session in node.current_sessions() {
                let kind = match (session.established, session.bfd_down) {
                    (false, _) if !pending.contains(node.name) => Kind::Session,
                    (true, true) => Kind::Bfd,
                    _ => continue,
                };
                let symptom = Symptom {
                    reporter: node.name,
                    peer: session.peer_name(),
                    network: None,
                    detail: Detail::None,
                };
                all.add(kind, symptom);
            }
            for network in node.current_networks() {
                all.add_network(node, network);
            }
            all.add_tunnels(evidence, node);
        }
        all
    }

    fn add_tunnels(&mut self, evidence: &Evidence<'a>, node: &NodeEvidence<'a>) {
        let Some(report) = node.tunnels() else {
            return;
        };
        let peers = report.lost.iter();
        let peers = peers.filter_map(|name| evidence.node(name.as_str()));
        for peer in peers.filter(|peer| node.probes_tunnel_to(peer)) {
            let symptom = Symptom {
                reporter: node.name,
                peer: peer.name,
                network: None,
                detail: Detail::None,
            };
            self.add(Kind::Overlay, symptom);
        }
        if report.unnamed > 0 {
            let extent = report.lost.len() + report.unnamed;
            self.extents.insert((Kind::Overlay, node.name), extent);
        }
    }

    fn add_network(&mut self, node: &NodeEvidence<'a>, network: &'a NetworkRoutes) {
        if node.route_counts_are_current() && !node.is_held_down(network) {
            let routed = network.in_kernel.min(network.in_ovn);
            let missing = network.expected.saturating_sub(routed);
            self.add_list(node.name, network, &missing_routes(node, network), missing);
        }
        if let Some(narrow) = reports::narrow_paths(network) {
            let entry = |peer: &&'a str| (Kind::PathMtu, *peer, Detail::Message(narrow.message));
            let entries: Vec<Entry<'a>> = narrow.nodes.iter().map(entry).collect();
            self.add_list(node.name, network, &entries, narrow.count.unwrap_or(0));
        }
        let Some(paths) = &network.paths else {
            return;
        };
        // Harmless failures come last, so a list that ends with one has all the others.
        let failures = failed_probes(paths);
        let is_cut = failures.len() == paths.failures.len();
        let failed = if is_cut { paths.failed } else { 0 };
        self.add_list(node.name, network, &failures, failed);
        let names = paths.unreachable_nodes.iter();
        let names: Vec<Entry<'a>> = names
            .map(|n| (Kind::Unreachable, n.as_str(), Detail::None))
            .collect();
        let is_cut = names.len() >= LISTED;
        let unreachable = if is_cut { paths.unreachable } else { 0 };
        self.add_list(node.name, network, &names, unreachable);
    }

    /// Adds the first entries of a list whose full length is `length`.
    fn add_list(
        &mut self,
        reporter: &'a str,
        network: &'a NetworkRoutes,
        entries: &[Entry<'a>],
        length: i32,
    ) {
        let length = usize::try_from(length).unwrap_or(0);
        let mut peers: BTreeMap<Kind, BTreeSet<&str>> = BTreeMap::new();
        for &(kind, peer, detail) in entries {
            peers.entry(kind).or_default().insert(peer);
            let symptom = Symptom {
                reporter,
                peer,
                network: Some(&network.name),
                detail,
            };
            self.add(kind, symptom);
        }
        for (kind, peers) in peers.iter().filter(|_| length > entries.len()) {
            let extent = self.extents.entry((*kind, reporter)).or_default();
            *extent = (*extent).max(peers.len().saturating_mul(length) / entries.len());
        }
    }

    fn add(&mut self, kind: Kind, symptom: Symptom<'a>) {
        let of_kind = self.by_kind.entry(kind).or_default();
        let known = of_kind.entry((symptom.reporter, symptom.peer));
        let known = known.or_insert(symptom);
        known.network = known.network.filter(|name| Some(*name) == symptom.network);
    }

    pub(super) fn kinds(&self) -> impl Iterator<Item = Kind> {
        self.by_kind.keys().copied()
    }

    pub(super) fn of_kind(&self, kind: Kind) -> impl Iterator<Item = Symptom<'a>> {
        let of_kind = self.by_kind.get(&kind).into_iter();
        of_kind.flat_map(BTreeMap::values).copied()
    }

    pub(super) fn has(&self, kind: Kind, reporter: &'a str, peer: &'a str) -> bool {
        let of_kind = self.by_kind.get(&kind);
        of_kind.is_some_and(|all| all.contains_key(&(reporter, peer)))
    }

    /// About how many peers the reporter has this symptom with, if it could not list them all.
    pub(super) fn extent(&self, kind: Kind, reporter: &'a str) -> Option<usize> {
        self.extents.get(&(kind, reporter)).copied()
    }
}

/// An entry of a list in NodeRoutes: its kind, the peer, and the detail.
type Entry<'a> = (Kind, &'a str, Detail<'a>);

fn missing_routes<'a>(node: &NodeEvidence<'_>, network: &'a NetworkRoutes) -> Vec<Entry<'a>> {
    let entry = |gap: Gap<&'a str>| {
        let kind = match (gap.absence, node.mode) {
            (Absence::Ovn, Some(OvnTopology::Build)) => Kind::Import,
            (Absence::Ovn, _) => Kind::Steering,
            (Absence::Kernel | Absence::Both | Absence::Unknown, _) => Kind::KernelRoute,
        };
        (kind, gap.node, Detail::Gap(gap))
    };
    reports::gaps(network).into_iter().map(entry).collect()
}

/// The kind of a probe failure that either end can have caused. Any other cause is the reporter's own, or is harmless.
pub(super) fn probe_kind(cause: &str) -> Option<Kind> {
    let kinds = [
        (Cause::LargePacketsLost, Kind::LargeProbe),
        (Cause::DroppedOnHost, Kind::Dropped),
        (Cause::NoReply, Kind::Probe),
        (Cause::NoPeerReplies, Kind::Probe),
        (Cause::TunnelDown, Kind::Tunnel),
    ];
    kinds
        .into_iter()
        .find_map(|(known, kind)| (known.name() == cause).then_some(kind))
}

fn failed_probes(paths: &Paths) -> Vec<Entry<'_>> {
    let failures = paths.failures.iter();
    failures
        .filter_map(|f| Some((probe_kind(&f.cause)?, f.node.as_str(), Detail::None)))
        .collect()
}
