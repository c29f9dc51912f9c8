//! Postpones the writes that would drop allowed peers while the pods of other nodes are being listed.
//!
//! A namespace waits as a whole, because its default-deny policy must not take effect before the policies that allow its peers.
//! Its running pods keep their previous ACLs, and its new pods are not connected.
//! Cluster-scoped policies wait together, as the empty namespace, because their priorities depend on each other.

use std::collections::BTreeSet;

use ovsdb::Record;
use plan_policy::{Planner, PortGroup};

use super::{Ids, Named, diff};

/// The namespaces that need a row with peers that does not exist yet.
pub(super) fn namespaces(planner: &Planner, groups: &Named, sets: &Named) -> BTreeSet<String> {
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
    waiting
        .map(|(_, group)| group.policy.namespace.clone())
        .collect()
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
