//! The annotations that a node publishes in adopt mode.
//! In: the plan's steps, and what the Node already says. Out: the annotations, and the content of `underlay-ready`.
//! Invariant: what was published about an unknown network stays; during an uninstall, the annotations go last.
//! Not here: the encoding of `underlay-ready` (`api`).

use std::collections::BTreeMap;

use model::node::annotation;
use model::{Mac, NetworkName, Prefix};

use crate::adopt::steps::Step;
use crate::adopt::{Observed, Routed, State};
use crate::{Plan, Snapshot};

/// What the annotation `underlay-ready` tells other nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Ready {
    /// The subnets for which the node accepts pod traffic from the underlay.
    pub subnets: BTreeMap<NetworkName, Vec<Prefix>>,
    /// Those of the networks that are only advertised and keep their overlay.
    pub overlays: Vec<NetworkName>,
    /// The MAC address at which the node receives each network's direct path.
    pub direct_macs: BTreeMap<NetworkName, Mac>,
}

/// The content of `underlay-ready`; `None` if the node is ready for no network.
pub(super) fn ready(
    snapshot: &Snapshot,
    observed: &Observed,
    plan: &Plan,
    routed: &Routed,
) -> Option<Ready> {
    let own = observed.node.as_ref();
    let mut subnets = own.map(|own| own.ready.clone()).unwrap_or_default();
    subnets.retain(|name, _| plan.unknown.contains(name));
    // An overlay that is no longer advertised is still an overlay.
    let mut were_overlays = own.map_or_else(Vec::new, |own| own.node.advertised_overlays.clone());
    for (name, view) in snapshot.here() {
        if plan.steps.get(name) >= Some(&Step::Ready) {
            subnets.insert(name.clone(), view.share.host_subnets.clone());
        }
        if view.share.network.transport.no_overlay().is_some() {
            were_overlays.retain(|overlay| overlay != name);
        }
    }
    let is_overlay =
        |name: &&NetworkName| routed.overlays.contains_key(*name) || were_overlays.contains(name);
    let overlays = subnets.keys().filter(is_overlay).cloned().collect();
    let mac = |name: &NetworkName| match routed.direct.get(name) {
        Some(decision) => decision.mac,
        None => own?.node.direct_macs.get(name).copied(),
    };
    let direct_macs = subnets
        .keys()
        .filter_map(|name| Some((name.clone(), mac(name)?)));
    let direct_macs = direct_macs.collect();
    (!subnets.is_empty()).then_some(Ready {
        subnets,
        overlays,
        direct_macs,
    })
}

/// Completes the plan's other annotations.
pub(super) fn annotations(state: &State, observed: &Observed, plan: &mut Plan) {
    let Some(all) = &mut plan.annotations else {
        return;
    };
    let published = |key: &str| observed.node.as_ref()?.published.get(key);
    let key = annotation::OVN_ROUTE_ADVERTISEMENTS;
    let report = state.features.route_advertisements;
    let report = report.map(|report| report.word().to_owned());
    // The last process's report stays until the database has been read.
    let report = report.or_else(|| published(key).cloned());
    all.extend(report.map(|report| (key.to_owned(), report)));
    let has_steps = plan.steps.values().any(|step| *step > Step::Absent);
    if state.uninstall.is_requested() && !has_steps {
        // `noverlay uninstall-node` takes their absence as proof that nothing is left.
        all.retain(|key, _| published(key).is_some() && !state.uninstall.is_clean());
    }
}
