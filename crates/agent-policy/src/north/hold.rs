//! Postpones the writes that would drop allowed peers while the pods of other nodes are being listed.
//!
//! A namespace waits as a whole, because its default-deny policy must not take effect before the policies that allow its peers.
//! Its running pods keep their previous ACLs, and its new pods are not connected.
//! If a cluster-scoped policy applies on the node, all policies wait together, because its rules override or back up theirs.

use std::collections::{BTreeMap, BTreeSet};

use ovsdb::{Record, Uuid};
use plan_policy::{Planner, PortGroup};

use super::{Ids, Named, diff};

/// The namespaces that wait for a row with peers that does not exist yet. Cluster-scoped policies have the empty one.
pub(super) fn namespaces(
    planner: &Planner,
    groups: &Named,
    sets: &Named,
    rows: &BTreeMap<Uuid, Record>,
) -> BTreeSet<String> {
    let waiting = planner.groups_with_peers().filter(|(name, group)| {
        let words = group
            .acls
            .iter()
            .flat_map(|acl| acl.matches.split([' ', ',', '{', '}']));
        let mut used = words.filter_map(|word| word.strip_prefix('$'));
        !groups.by_name.contains_key(*name)
            || planner.has_unresolved_port(&group.policy)
            || used.any(|set| !sets.by_name.contains_key(set))
    });
    let mut held = BTreeSet::from_iter(waiting.map(|(_, group)| group.policy.namespace.as_str()));
    let planned = planner
        .port_groups()
        .values()
        .map(|group| group.policy.namespace.as_str());
    let existing = groups
        .by_uuid
        .keys()
        .filter_map(|uuid| namespace_of(None, rows.get(uuid)));
    let all = BTreeSet::from_iter(planned.chain(existing));
    if !held.is_empty() && all.contains("") {
        held = all;
    }
    held.into_iter().map(str::to_owned).collect()
}

/// The namespace of a planned or existing port group.
pub(super) fn namespace_of<'a>(
    desired: Option<&'a PortGroup>,
    actual: Option<&'a Record>,
) -> Option<&'a str> {
    if let Some(group) = desired {
        return Some(&group.policy.namespace);
    }
    let ids: Ids<'_> = actual?.get("external_ids").ok()?;
    let parts = ids.get(diff::POLICY)?.split_once('/');
    Some(parts.map_or("", |(namespace, _)| namespace))
}
