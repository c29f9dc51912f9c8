//! The ACLs on the node switch that apply `spec.loadBalancerSourceRanges` to pods.
//!
//! They run before load balancing and have the lowest priorities, so they never override a NetworkPolicy or a network's isolation.

use agent_core::COMPONENT;
use ovsdb::{Condition, Datum, MonitorTable, Mutation, Operation, Row, Uuid};
use plan_services::PodFilter;

pub(crate) const ACL: &str = "ACL";
/// The entry in `external_ids` of all rows that this component owns.
pub(crate) const MARKER: (&str, &str) = (COMPONENT, "services");
const SWITCH: &str = "Logical_Switch";

pub(crate) fn is_managed() -> Condition {
    Condition::includes("external_ids", Datum::map([MARKER]))
}

pub(crate) fn monitor() -> MonitorTable {
    MonitorTable::new(ACL, &["direction", "priority", "match", "action"]).or(is_managed())
}

/// Each ACL's priority and monitored columns.
pub(crate) fn rows(filter: &PodFilter) -> impl Iterator<Item = (u8, Row)> {
    let both = [(1, "drop", &filter.drop), (2, "allow", &filter.allow)];
    both.into_iter().filter_map(|(priority, action, matches)| {
        let row = Row::new()
            .with("direction", "from-lport")
            .with("priority", i64::from(priority))
            .with("match", matches.as_deref()?)
            .with("action", action);
        Some((priority, row))
    })
}

pub(crate) fn insert(switch: Uuid, uuid: Uuid, row: Row, owner: &str) -> [Operation; 2] {
    let ids = Datum::map([MARKER, ("k8s.ovn.org/owner", owner)]);
    [
        Operation::Insert {
            table: ACL.into(),
            id: uuid.into(),
            row: row.with("external_ids", ids),
        },
        Operation::Mutate {
            table: SWITCH.into(),
            conditions: vec![Condition::uuid(switch)],
            mutations: vec![Mutation::insert("acls", uuid)],
        },
    ]
}

/// The database deletes an ACL with its last reference.
pub(crate) fn delete(uuid: Uuid) -> Operation {
    Operation::Mutate {
        table: SWITCH.into(),
        conditions: vec![Condition::includes("acls", uuid)],
        mutations: vec![Mutation::delete("acls", uuid)],
    }
}
