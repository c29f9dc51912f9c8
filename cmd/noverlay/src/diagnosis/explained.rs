//! Remembers which symptoms the findings so far account for.
//! In: causes on nodes, and failing pairs. Out: whether a symptom needs a finding of its own.
//! Invariant: a cause explains only the kinds of symptoms that it can produce.
//! Not here: finding the causes.

use std::collections::{BTreeMap, BTreeSet};

use super::symptoms::{Kind, Symptom};

/// What a cause on a node can break.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    /// BGP and BFD sessions, and the routes that they carry.
    Routing,
    /// Routes, but not the traffic on those that exist.
    Routes,
    /// Routes and pod traffic, but no session.
    Traffic,
    /// Geneve tunnels.
    Tunnels,
    /// Anything, because the node is gone.
    Everything,
}

impl Effect {
    fn covers(self, kind: Kind) -> bool {
        let is_mtu = matches!(kind, Kind::LargeProbe | Kind::PathMtu);
        match self {
            Self::Routing => matches!(kind, Kind::Session | Kind::Bfd | Kind::KernelRoute),
            Self::Routes => matches!(kind, Kind::Import | Kind::KernelRoute | Kind::Steering),
            // Tunnels need neither BGP nor the routes of a no-overlay network.
            Self::Traffic => !is_mtu && !matches!(kind, Kind::Session | Kind::Bfd | Kind::Overlay),
            Self::Tunnels => kind == Kind::Overlay,
            Self::Everything => true,
        }
    }
}

/// The causes and failing pairs that are known.
#[derive(Debug, Default)]
pub(super) struct Explained<'a> {
    /// The effects on each node, with the network that they are limited to.
    nodes: BTreeMap<&'a str, Vec<(Effect, Option<&'a str>)>>,
    pairs: BTreeMap<(&'a str, &'a str), BTreeSet<Kind>>,
}

impl<'a> Explained<'a> {
    pub(super) fn add(&mut self, node: &'a str, effect: Effect, network: Option<&'a str>) {
        self.nodes.entry(node).or_default().push((effect, network));
    }

    pub(super) fn add_pair(&mut self, kind: Kind, symptom: &Symptom<'a>) {
        self.pairs.entry(symptom.pair()).or_default().insert(kind);
    }

    pub(super) fn has_node(&self, node: &str) -> bool {
        self.nodes.contains_key(node)
    }

    pub(super) fn covers(&self, kind: Kind, symptom: &Symptom<'a>) -> bool {
        let ends = [symptom.reporter, symptom.peer].into_iter();
        let mut effects = ends.filter_map(|end| self.nodes.get(end)).flatten();
        let mut earlier = self.pairs.get(&symptom.pair()).into_iter().flatten();
        effects.any(|(effect, network)| {
            effect.covers(kind) && network.zip(symptom.network).is_none_or(|(a, b)| a == b)
        }) || earlier.any(|earlier| leads_to(*earlier, kind))
    }
}

fn leads_to(earlier: Kind, later: Kind) -> bool {
    match (earlier, later) {
        (Kind::LargeProbe, Kind::PathMtu)
        | (Kind::Session, Kind::Bfd)
        | (Kind::Probe | Kind::Unreachable, Kind::Overlay) => true,
        (Kind::Bfd, _) => false,
        _ => earlier < later && Effect::Traffic.covers(later),
    }
}
