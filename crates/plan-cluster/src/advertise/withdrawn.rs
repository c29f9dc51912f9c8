//! What stays as it is loses, beside OVN-Kubernetes, the pods that its node takes no packets for any more.
//! In: drafts that have been checked, or a RouteAdvertisements of which nothing is planned. Out: drafts, or a plan, in which no object
//! announces such pods, whatever it is kept for.
//! Invariant: nothing else of an object changes; one of a RouteAdvertisements that announces nothing any more goes; one that cannot be read
//! stays.
//! Not here: what is made anew (`maker` leaves such pods out by itself).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::frr::{Advertise, FrrConfiguration, Router};
use model::node::Node;
use model::{NodeName, ObjectKey, Prefix};

use super::Plan;
use super::draft::Draft;
use crate::fabric;
use crate::generated::{self, Generated, Vrfs};
use crate::world::World;

/// What becomes of an object: another one, or nothing.
type Changed = BTreeMap<ObjectKey, Option<FrrConfiguration>>;

/// Takes them out of everything that stays.
pub(super) fn take_out<'d, 'a: 'd>(
    world: &'a World,
    drafts: impl Iterator<Item = &'d mut Draft<'a>>,
) {
    if !world.beside {
        return;
    }
    let vrfs = Vrfs::of(world);
    for draft in drafts {
        let staying = draft.owned.iter().filter(|o| draft.keep.contains(o.key));
        for (key, object) in changed(world, &vrfs, staying, draft.fabric.is_some()) {
            draft.keep.remove(&key);
            let object = object.map(|object| (key, Arc::new(object)));
            draft.desired.extend(object);
        }
    }
}

/// The plan of one RA, or of the fabric under its base object's name, while nothing of it may be planned: all of it stays but for what its
/// nodes take no packets for.
#[must_use]
pub fn only_withdrawn(world: &World, ra: &str) -> Plan {
    let owned = generated::owned(world, ra);
    let mut plan = Plan {
        desired: BTreeMap::new(),
        keep: owned.iter().map(|object| object.key.clone()).collect(),
        surplus: BTreeSet::new(),
        conditions: Vec::new(),
        serves: None,
        roles: BTreeMap::new(),
        awaited: None,
        problems: Vec::new(),
        left_out_nodes: BTreeSet::new(),
    };
    let vrfs = Vrfs::of(world);
    for (key, object) in changed(world, &vrfs, owned.iter(), ra == fabric::base_name()) {
        plan.keep.remove(&key);
        match object {
            Some(object) => drop(plan.desired.insert(key, Arc::new(object))),
            None => drop(plan.surplus.insert(key)),
        }
    }
    plan
}

/// Those of the objects that do not stay as they are.
fn changed<'o, 'a: 'o>(
    world: &'a World,
    vrfs: &Vrfs<'a>,
    objects: impl Iterator<Item = &'o Generated<'a>>,
    is_fabric: bool,
) -> Changed {
    let changed = objects.filter_map(|generated| {
        let nodes = nodes_of(world, generated);
        let mut object = FrrConfiguration::clone(generated.object()?);
        let mut is_changed = false;
        for router in &mut object.routers {
            let vain = in_vain(vrfs, &nodes, router);
            is_changed |= !vain.is_empty();
            take_from(router, &vain);
        }
        let mut routers = object.routers.iter();
        // That of the fabric is the node's sessions, too.
        let stands = is_fabric || routers.any(|router| !router.prefixes.is_empty());
        is_changed.then(|| (generated.key.clone(), stands.then_some(object)))
    });
    changed.collect()
}

/// The Nodes that load an object, and that for which it was made.
fn nodes_of<'a>(world: &'a World, generated: &Generated<'a>) -> Vec<&'a Node> {
    let made_for = generated.node().map(NodeName::from);
    let selector = generated.object().map(|object| &object.node_selector);
    let is_of = |node: &&Node| {
        let loads = selector.is_some_and(|selector| selector.matches(&node.labels));
        loads || Some(&node.name) == made_for.as_ref()
    };
    world.nodes.values().filter(is_of).collect()
}

/// Prefixes of pods that none of a router's nodes takes packets for; where there is no such Node, none does. All are pods' that are not of
/// one address (an EgressIP's), also where no network has them any more.
fn in_vain(vrfs: &Vrfs<'_>, nodes: &[&Node], router: &Router) -> BTreeSet<Prefix> {
    let is_vain = |prefix: &&Prefix| {
        let networks = vrfs.networks_of(router, prefix);
        let takes = |node: &&Node| {
            let ready = &node.underlay_ready;
            // What the node says holds also of a network of which nobody else knows.
            let by_subnet = || ready.keys().any(|network| ready.takes(network, prefix));
            let mut known = networks.iter();
            known.any(|of| ready.takes(&of.name, prefix)) || (networks.is_empty() && by_subnet())
        };
        let is_pods = prefix.bits() < prefix.family().host_len();
        is_pods && !nodes.iter().any(takes)
    };
    router.prefixes.iter().filter(is_vain).copied().collect()
}

fn take_from(router: &mut Router, vain: &BTreeSet<Prefix>) {
    let keep = |list: &mut Vec<Prefix>| list.retain(|prefix| !vain.contains(prefix));
    keep(&mut router.prefixes);
    for neighbor in &mut router.neighbors {
        let Advertise {
            prefixes,
            local_prefs,
            communities,
            ..
        } = &mut neighbor.advertise;
        keep(prefixes);
        local_prefs.iter_mut().for_each(|(_, list)| keep(list));
        communities.iter_mut().for_each(|(_, list)| keep(list));
        local_prefs.retain(|(_, list)| !list.is_empty());
        communities.retain(|(_, list)| !list.is_empty());
    }
}
