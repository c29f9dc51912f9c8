//! Postpones the writes that would drop allowed peers while the pods of other nodes are being listed.
//!
//! A namespace waits as a whole, because its default-deny policy must not take effect before the policies that allow its peers.
//! Its running pods keep their previous ACLs, and its new pods are not connected.
//! If a cluster-scoped policy applies on the node, all policies wait together, because its rules override or back up theirs.

use std::collections::{BTreeMap, BTreeSet};

use model::ObjectKey;
use ovsdb::{Record, Uuid};
use plan_policy::{Planner, PortGroup, sets_in};

use super::{Ids, Named, diff};

/// The namespaces that wait for a row with peers that does not exist yet. Cluster-scoped policies have the empty one.
pub(super) fn namespaces(
    planner: &Planner,
    groups: &Named,
    sets: &Named,
    rows: &BTreeMap<Uuid, Record>,
) -> BTreeSet<String> {
    let waiting = planner.groups_with_peers().filter(|(name, group)| {
        let own = group.acls.iter().flat_map(|acl| sets_in(&acl.matches));
        let mut used = own.chain(planner.shareable_sets(&group.policy));
        !groups.by_name.contains_key(*name)
            || planner.has_unresolved_port(&group.policy)
            || used.any(|set| {
                !sets.by_name.contains_key(set) && !set.starts_with(plan_policy::dns::SET_PREFIX)
            })
    });
    let mut held = BTreeSet::from_iter(waiting.map(|(_, group)| group.policy.namespace.as_str()));
    let planned = planner
        .port_groups()
        .values()
        .map(|group| group.policy.namespace.as_str());
    let existing = groups
        .by_uuid
        .keys()
        .filter_map(|uuid| Some(stored_policy(rows.get(uuid)?)?.0));
    let all = BTreeSet::from_iter(planned.chain(existing));
    if !held.is_empty() && all.contains("") {
        held = all;
    }
    held.into_iter().map(str::to_owned).collect()
}

/// The address sets that must stay while a namespace is unfinished, and therefore keeps its previous ACLs.
pub(super) fn sets_in_use<'a>(
    planner: &Planner,
    acls: &'a BTreeMap<Uuid, Record>,
) -> BTreeSet<&'a str> {
    let rows = acls
        .values()
        .take_while(|_| !planner.unfinished().is_empty());
    rows.flat_map(|row| row.get::<&str>("match"))
        .flat_map(sets_in)
        .collect()
}

/// The policy of a planned or existing port group.
pub(super) fn policy_of(desired: Option<&PortGroup>, actual: Option<&Record>) -> Option<ObjectKey> {
    let stored = || stored_policy(actual?).map(|(namespace, name)| ObjectKey::new(namespace, name));
    desired.map(|group| group.policy.clone()).or_else(stored)
}

fn stored_policy(row: &Record) -> Option<(&str, &str)> {
    let policy = row
        .get::<Ids<'_>>("external_ids")
        .ok()?
        .remove(diff::POLICY)?;
    Some(policy.split_once('/').unwrap_or(("", policy)))
}
