//! Writes the port groups of the rules that several policies share.
//!
//! Invariant: the ports of a namespace change in the same transaction as its own groups. While those wait, its ports stay as they are.

use std::collections::BTreeSet;

use ovsdb::{AccessError, Condition, Record, Replica, Transaction, Uuid};
use plan_policy::SharedRule;

use super::{Ids, PORT_GROUP, diff};

/// The `external_ids` key that marks these groups.
const MARKER: &str = "noverlay.io/shared-rule";

pub(super) fn is_marked(row: &Record) -> bool {
    row.get::<Ids<'_>>("external_ids")
        .is_ok_and(|ids| ids.contains_key(MARKER))
}

/// Also returns whether the row will then be as planned. `waits` tells whether a port's namespace must keep its rows.
pub(super) fn write(
    transaction: Transaction,
    (name, desired): (&str, Option<&SharedRule>),
    actual: Option<(Uuid, &Record)>,
    replica: &Replica,
    waits: impl Fn(&Uuid) -> bool,
) -> Result<(Transaction, bool), AccessError> {
    let planned = desired
        .iter()
        .flat_map(|rule| rule.users.values().flatten());
    let planned = BTreeSet::from_iter(planned.copied().map(Uuid::from_bytes));
    let stored: BTreeSet<Uuid> = actual
        .map(|(_, row)| row.get("ports"))
        .transpose()?
        .unwrap_or_default();
    let ready = planned.iter().filter(|port| !waits(port));
    let ports = BTreeSet::from_iter(
        ready
            .chain(stored.iter().filter(|port| waits(port)))
            .copied(),
    );
    let is_final = ports == planned;
    Ok(match (desired, actual) {
        (_, None) if ports.is_empty() => (transaction, is_final),
        (Some(rule), _) => {
            let ids = Ids::from([
                diff::OWNER,
                (MARKER, "true"),
                (diff::NETWORK, rule.network.as_str()),
            ]);
            let members = (ports, &[rule.acl.clone()].into());
            (
                diff::write_group(transaction, (name, ids), members, None, actual, replica)?,
                is_final,
            )
        }
        // A deletion takes several transactions.
        (None, Some((uuid, _))) if ports.is_empty() => (
            transaction.delete(PORT_GROUP, vec![Condition::uuid(uuid)]),
            false,
        ),
        (None, Some((uuid, _))) => {
            let changes = diff::member_changes("ports", &ports, &stored);
            (diff::mutate(transaction, PORT_GROUP, uuid, changes), false)
        }
        (None, None) => (transaction, true),
    })
}
