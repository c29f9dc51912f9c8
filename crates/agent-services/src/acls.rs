//! The ACLs on the node switches that close frontends to pods, such as those with `spec.loadBalancerSourceRanges`.
//!
//! They run before load balancing and have the lowest priorities, so they never override a NetworkPolicy or a network's isolation.

use agent_core::COMPONENT;
use agent_core::rows::{ACL_COLUMNS, Owned, acl};
use model::numbers::acl::{SOURCE_RANGE_ALLOW, SOURCE_RANGE_DROP};
use ovsdb::{Condition, Datum, MonitorTable, Record, Uuid};
use plan_services::PodFilter;

pub(crate) const ACL: &str = "ACL";
/// The entry in `external_ids` of all rows that this component owns.
pub(crate) const MARKER: (&str, &str) = (COMPONENT, "services");
const SWITCH: &str = "Logical_Switch";

pub(crate) fn is_managed() -> Condition {
    Condition::includes("external_ids", Datum::map([MARKER]))
}

pub(crate) fn monitor() -> MonitorTable {
    let columns = [ACL_COLUMNS.as_slice(), &["options", "log", "name", "meter"]].concat();
    MonitorTable::new(ACL, &columns).or(is_managed())
}

/// The ACLs of one Service, each with its priority.
pub(crate) fn wanted(
    filter: &PodFilter,
    switch: Uuid,
    owner: &str,
) -> impl Iterator<Item = (u8, Owned)> {
    let both = [
        (SOURCE_RANGE_DROP, "drop", &filter.drop),
        (SOURCE_RANGE_ALLOW, "allow", &filter.allow),
    ];
    both.into_iter()
        .filter_map(move |(priority, action, matches)| {
            let row = acl("from-lport", priority.into(), matches.as_deref()?, action);
            let row = row.with(
                "external_ids",
                Datum::map([MARKER, ("k8s.ovn.org/owner", owner)]),
            );
            Some((
                priority,
                Owned::new(ACL, row).under(SWITCH, Condition::uuid(switch), "acls"),
            ))
        })
}

/// An existing ACL, on whichever switch has it.
pub(crate) fn found((uuid, record): (&Uuid, &Record)) -> Owned {
    Owned::found(ACL, *uuid, record).under(SWITCH, Condition::includes("acls", *uuid), "acls")
}
