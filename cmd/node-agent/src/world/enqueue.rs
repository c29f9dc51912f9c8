//! Wakes the loops whose part of the plan changed.
//! In: the last plan and the new one. Out: keys in the loops' queues. Invariant: the first plan wakes every loop.
//! Not here: what the loops do.

use std::collections::{BTreeMap, BTreeSet};

use model::nb::{Owner, Rows};
use plan_node::Plan;

use super::World;
use crate::host_isolation;
use crate::keys::{ApiKey, BridgeKey, FilterKey, PortKey, SouthKey};
use crate::planned::Planned;

impl World {
    pub(super) fn enqueue(&self, before: Option<&Planned>, now: &Planned) {
        let queues = &self.queues;
        let was = before.map(|planned| &planned.plan);
        let part = &now.plan;
        let same_ground = before.is_some_and(|before| {
            before.nodes == now.nodes
                && before.chassis == now.chassis
                && before.schema == now.schema
                && before.stale == now.stale
                && before.plan.unknown == part.unknown
                && before.plan.steps == part.steps
        });
        if was.is_none() || !same_ground {
            queues.north.resync();
        }
        for owner in owners(was.map(|plan| &plan.north), &part.north) {
            queues.north.enqueue(owner);
        }
        for name in differing(was.map(|plan| &plan.ports), &part.ports) {
            queues.port.enqueue(PortKey::Port(name.clone()));
        }
        if was.is_none_or(|was| was.south != part.south) {
            queues.south.enqueue(SouthKey::Chassis);
        }
        let same_kernel = |was: &Plan| was.kernel == part.kernel && was.steering == part.steering;
        if !was.is_some_and(same_kernel) || !same_ground {
            queues.port.resync();
        }
        if was.is_none_or(|was| was.nft != part.nft) || !same_ground {
            queues.filter.enqueue(FilterKey::Ruleset);
            // A subnet stays in the set until the port loop confirms that it has no ip rule.
            if was.is_some_and(|was| {
                host_isolation::subnets(&was.nft) != host_isolation::subnets(&part.nft)
            }) {
                queues.port.enqueue(PortKey::Kernel);
            }
        }
        if was.is_none_or(|was| was.flows != part.flows) {
            queues.bridge.enqueue(BridgeKey::Flows);
        }
        for name in differing(was.map(|plan| &plan.learn), &part.learn) {
            queues.import.enqueue(name.clone());
        }
        if before.is_none_or(|before| before.stale != now.stale) {
            queues.import.resync();
        }
        if !same_ground
            || before
                .is_none_or(|before| before.unbuilt != now.unbuilt || before.tunnels != now.tunnels)
        {
            queues.api.enqueue(ApiKey::Report);
        }
        if was.is_none_or(|was| was.annotations != part.annotations) {
            queues.api.enqueue(ApiKey::Annotations);
        }
    }
}

/// Owners of rows that are to be looked at.
fn owners(before: Option<&BTreeMap<Owner, Rows>>, now: &BTreeMap<Owner, Rows>) -> BTreeSet<Owner> {
    let mut owners: BTreeSet<Owner> = differing(before, now).cloned().collect();
    if before.is_some_and(|before| !before.keys().eq(now.keys())) {
        // A network's rows can keep the node's own from being written, and one that left may have.
        owners.insert(Owner::Node);
    }
    owners
}

/// Keys whose values differ, or that are in one of both only.
fn differing<'a, K: Ord, V: PartialEq>(
    before: Option<&'a BTreeMap<K, V>>,
    now: &'a BTreeMap<K, V>,
) -> impl Iterator<Item = &'a K> {
    let changed = now
        .iter()
        .filter(move |(key, value)| before.and_then(|before| before.get(key)) != Some(value));
    let gone = before.into_iter().flatten();
    let gone = gone.filter(|(key, _)| !now.contains_key(key));
    changed.chain(gone).map(|(key, _)| key)
}

#[cfg(test)]
mod tests {
    use model::NetworkName;
    use model::nb::{Columns, RowKey, Table};

    use super::*;

    #[test]
    fn rows_of_the_node_are_looked_at_whenever_a_network_comes_or_leaves() {
        let rows = |name: &str| Rows::from([(RowKey::root(Table::Router, name), Columns::new())]);
        let (red, blue) = (
            Owner::Network(NetworkName::from("red")),
            Owner::Network(NetworkName::from("blue")),
        );
        let both = BTreeMap::from([
            (Owner::Node, rows("cluster")),
            (red.clone(), rows("red")),
            (blue.clone(), rows("blue")),
        ]);
        let mut without = both.clone();
        without.remove(&red);
        let mut other = both.clone();
        other.insert(blue.clone(), rows("azure"));
        assert_eq!(owners(Some(&both), &both), [].into());
        assert_eq!(owners(None, &both), both.keys().cloned().collect());
        assert_eq!(owners(Some(&both), &other), [blue].into());
        let moved = BTreeSet::from([Owner::Node, red]);
        assert_eq!(owners(Some(&both), &without), moved);
        assert_eq!(owners(Some(&without), &both), moved);
    }
}
