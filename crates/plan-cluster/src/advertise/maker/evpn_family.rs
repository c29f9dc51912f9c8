//! Activates the EVPN address family on the sessions of a RouteAdvertisements, even while it has no EVPN network.
//!
//! A session restarts when its address families change, so they must not depend on networks.
//! Invariant: a cluster without a VTEP gets nothing from here.

use std::sync::Arc;

use model::frr::FrrConfiguration;
use model::intent::{NetworkSelector, RouteAdvertisements, TargetVrf};
use model::node::Node;

use super::{Draft, Facts, Maker, Request, Selection, evpn};
use crate::fabric;
use crate::generated::{self, DEFAULT_VRF, Generated, vrf_of};

/// Adds the address family to each node and source for which the draft lacks it.
pub(in crate::advertise) fn activate<'a>(
    facts: &Facts<'a>,
    ra: &'a RouteAdvertisements,
    draft: &mut Draft<'a>,
) {
    let cluster = facts.cluster;
    let selects_tenants =
        |selector: &_| matches!(selector, NetworkSelector::ClusterUserDefinedNetworks(_));
    // A refusal that keeps the existing objects must not add others.
    let is_frozen = draft.refusal.as_ref().is_some_and(|why| !why.withdraw);
    if cluster.vteps.conditions.is_empty()
        || is_frozen
        || ra.target_vrf != TargetVrf::Auto
        || !ra.pod_network
        || !ra.networks.iter().any(selects_tenants)
    {
        return;
    }
    let mut maker = Maker::new(facts, ra, Selection::default(), Request::default());
    if maker.find_sources().is_err() || !maker.is_for_evpn() {
        return;
    }
    draft.keep.extend(maker.of_unreadable_sources());
    let is_served = |node: &&Node| {
        ra.node_selector.matches(&node.labels) && !facts.unfit.contains_key(&node.name)
    };
    for node in cluster.nodes.values().filter(is_served) {
        for source in &maker.sources {
            if !fabric::is_template(source) && source.node_selector.matches(&node.labels) {
                maker.activate_evpn(source, node, draft);
            }
        }
    }
}

impl Maker<'_, '_> {
    /// With `targetVRF: auto`, a user-defined network needs either EVPN or neighbors in its own VRF. If the sources have such
    /// neighbors, only an earlier EVPN network shows that the default VRF's sessions are meant for EVPN.
    fn is_for_evpn(&self) -> bool {
        let mut routers = self.sources.iter().flat_map(|source| &source.routers);
        let mut existing = self.draft.owned.iter().filter_map(Generated::object);
        routers.all(|router| vrf_of(router) == DEFAULT_VRF || router.neighbors.is_empty())
            || existing.any(|object| evpn::is_active(object))
    }

    fn activate_evpn(&self, source: &FrrConfiguration, node: &Node, draft: &mut Draft<'_>) {
        let name = generated::name(&self.ra.name, &source.key, node.name.as_str());
        let key = model::ObjectKey::new(&source.key.namespace, name);
        let planned = draft.desired.get(&key);
        if draft.keep.contains(&key) || planned.is_some_and(|object| evpn::is_active(object)) {
            return;
        }
        let Some((mut routers, mut text)) = evpn::without_networks(source, node) else {
            return;
        };
        if let Some(object) = planned {
            routers.extend(object.routers.iter().cloned());
            text.extend(object.raw.iter().map(|raw| raw.config.as_str()));
        } else {
            let keys = draft.of_node.entry(node.name.clone()).or_default();
            keys.push(key.clone());
        }
        let object = self.assembled(source, node, routers, text);
        draft.desired.insert(key, Arc::new(object));
    }
}
