//! Selects the path to each peer's pods in adopt mode.
//! In: the ready peers, and the probes' verdicts. Out: the subnets that each address set may hold, and the targets to probe.
//! Invariant: with probes, a subnet enters a set only after its path has answered.
//! Not here: whether BGP has a route, which the import checks as it fills the sets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::address::{Family, Prefix};
use model::names::{NetworkName, NodeName};
use model::nb::RowKey;
use model::ovnk::Signs;
use model::path::{PathPreference, PodPath};
use probes::{Target, Verdict, Verdicts};

use super::steps::Step;
use super::{direct, north};
use crate::learn::Inputs;
pub use crate::learn::Selection;
use crate::probing::{NetworkProbes, Routing};
use crate::snapshot::{NetworkView, Snapshot};

/// The settings and results of probes, if they are enabled.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Probes {
    /// The paths that pod traffic may take.
    pub preference: PathPreference,
    /// The verdicts, by network.
    pub verdicts: BTreeMap<NetworkName, Arc<Verdicts>>,
    /// Has no effect: the host's own traffic always uses the tunnel.
    pub inherited: BTreeSet<Prefix>,
}

/// The paths of one network.
pub(super) struct Selector<'a> {
    snapshot: &'a Snapshot,
    view: NetworkView<'a>,
    step: Step,
    probes: Option<&'a Probes>,
    direct: Option<&'a direct::Decision>,
    /// The configured paths, or the host path if there can be no direct one.
    preference: PathPreference,
    /// The paths to ready peers. The host path is always among them, because its result explains a failed direct path.
    candidates: BTreeMap<Target, &'a NodeName>,
}

impl<'a> Selector<'a> {
    pub(super) fn new(
        snapshot: &'a Snapshot,
        view: NetworkView<'a>,
        step: Step,
        probes: Option<&'a Probes>,
        direct: Option<&'a direct::Decision>,
    ) -> Self {
        let mut candidates = BTreeMap::new();
        if step >= Step::Steering && view.no_overlay().is_some() {
            let is_direct = direct.is_some_and(|direct| direct.mac.is_some());
            let on_link = is_direct.then(|| direct::peers(snapshot, view));
            for (subnet, node) in ready_peers(snapshot, view) {
                if on_link.as_ref().is_some_and(|all| all.contains(&subnet)) {
                    candidates.insert((subnet, PodPath::Direct), node);
                }
                candidates.insert((subnet, PodPath::Host), node);
            }
        }
        let configured = probes.filter(|_| direct::is_possible(snapshot, view));
        Self {
            preference: configured.map_or(PathPreference::Host, |probes| probes.preference),
            snapshot,
            view,
            step,
            probes,
            direct,
            candidates,
        }
    }

    /// Without probes, BGP alone decides.
    fn verdict(&self, target: &Target) -> Verdict {
        self.probes.map_or(Verdict::Working, |probes| {
            let verdicts = probes.verdicts.get(self.view.name());
            let verdict = verdicts.and_then(|verdicts| verdicts.get(target));
            verdict.copied().unwrap_or_default()
        })
    }

    /// The address set for a path, if the node has one.
    fn set(&self, path: PodPath, family: Family) -> Option<RowKey> {
        match path {
            PodPath::Direct => self
                .direct
                .filter(|direct| direct.is_wanted)
                .map(|_| direct::set(self.view.name(), family)),
            PodPath::Host => Some(north::routed(self.view.name(), family)),
        }
    }

    /// Makes the import fill address sets instead of OVN-Kubernetes' gateway router.
    pub(super) fn fill_sets(&self, inputs: &mut Inputs) {
        inputs.scope.fallbacks.clear();
        inputs.scope.fallbacks_known = true;
        inputs.learns &= self.view.no_overlay().is_some();
        if inputs.learns && inputs.is_host_routed {
            // Without a gateway link, the import would skip every route. With one, the sets accept routes over any link.
            let bridge = self.snapshot.machine.bridge_link();
            inputs.scope.gateway_link = bridge.map(|link| link.index);
        }
        let (mut sets, mut selection) = (BTreeMap::new(), Selection::default());
        selection.rejected = self.candidates.keys().map(|(subnet, _)| *subnet).collect();
        for family in north::families(self.view) {
            for path in PodPath::ALL {
                let Some(set) = self.set(path, family) else {
                    continue;
                };
                if path == PodPath::Direct {
                    selection.direct_sets.insert(set.id.clone());
                }
                sets.insert(set.id, self.select(path, family, &mut selection));
            }
        }
        (inputs.sets, inputs.selection) = (Some(sets), selection);
    }

    /// The subnets of one set, each with the length of its cluster subnet.
    fn select(
        &self,
        path: PodPath,
        family: Family,
        selection: &mut Selection,
    ) -> BTreeMap<Prefix, u8> {
        let mut subnets = BTreeMap::new();
        for target @ (subnet, of) in self.candidates.keys() {
            if *of != path || subnet.family() != family || !self.preference.allows(path) {
                continue;
            }
            match self.verdict(target).is_usable() {
                Some(true) => {}
                None => drop(selection.unverified.insert(*target)),
                Some(false) => continue,
            }
            selection.rejected.remove(subnet);
            let cluster = cluster_subnet(self.view, subnet);
            subnets.extend(cluster.map(|cluster| (*subnet, cluster.bits())));
        }
        subnets
    }

    /// What to probe in a no-overlay network. If OVN-Kubernetes routes it without an overlay, the pods' route is unknown.
    pub(super) fn probing(&self, signs: Option<Signs>) -> Option<Arc<NetworkProbes>> {
        self.probes.and(self.view.no_overlay())?;
        let is_foreign = signs.is_some_and(|signs| signs.no_overlay_snat || signs.own_subnet_route);
        let routing = match self.step {
            Step::Steering => Routing::Steered,
            _ if is_foreign => return None,
            Step::Filtered | Step::Host | Step::Ready => Routing::Transition,
            Step::Absent | Step::Untracked => Routing::Tunnel,
        };
        let peers = self.candidates.iter();
        let peers = peers.map(|(target, node)| (*target, (*node).clone()));
        let (snapshot, view) = (self.snapshot, self.view);
        let mut probing =
            NetworkProbes::new(snapshot, view, routing, self.preference, peers.collect());
        if let Some(direct) = self.direct {
            let probing = Arc::make_mut(&mut probing);
            probing.no_direct_path.clone_from(&direct.problem);
            probing.announced_mac = direct.mac.filter(|_| direct.per_pod_snat);
        }
        Some(probing)
    }
}

fn cluster_subnet(view: NetworkView<'_>, subnet: &Prefix) -> Option<Prefix> {
    let mut clusters = view.share.network.prefixes();
    clusters.find(|cluster| cluster.contains(subnet))
}

/// The subnets of other nodes that accept pod traffic from the underlay. If several nodes claim a subnet, all must be ready.
fn ready_peers<'a>(
    snapshot: &'a Snapshot,
    view: NetworkView<'_>,
) -> BTreeMap<Prefix, &'a NodeName> {
    let machine = &snapshot.machine;
    let is_ready = |node: &NodeName, subnet: &Prefix| {
        let networks = machine.underlay_ready.get(node);
        *node != machine.name && networks.is_some_and(|all| all.has(view.name(), subnet))
    };
    let own = &view.share.host_subnets;
    let claims = machine.claims.get(view.name()).into_iter();
    let subnets = claims.flat_map(|claims| claims.owners.iter());
    let ready = subnets.filter(|(subnet, nodes)| {
        nodes.iter().all(|node| is_ready(node, subnet))
            && !own.iter().any(|own| own.overlaps(subnet))
            && cluster_subnet(view, subnet).is_some()
    });
    ready
        .filter_map(|(subnet, nodes)| Some((*subnet, nodes.first()?)))
        .collect()
}
