//! How much of a network's rows is in force beside OVN-Kubernetes.
//! In: what was written, how far flows have followed. Out: what loops tell of it. Invariant: what was written last is in force where
//! every chassis has followed it. Not here: counting (`ovn::in_force`), which step follows (`plan_node::adopt`).

use std::collections::BTreeSet;

use model::diff::Diff;
use model::nb::{self, Columns, Owner, Table};
use plan_node::beside::steps::{Part, Step};

use super::NorthReconciler;
use crate::planned::Planned;

type RowDiff = Diff<nb::RowKey, Columns, ovsdb::Uuid>;

fn tables(diff: &RowDiff) -> BTreeSet<Table> {
    let created = diff.create.iter().map(|(key, _)| key);
    let updated = diff.update.iter().map(|(_, key, _)| key);
    let deleted = diff.delete.iter().map(|(_, key)| key);
    let keys = created.chain(updated).chain(deleted);
    keys.map(|key| key.table).collect()
}

/// Whether it touches what keeps the management port from tracking and translating packets between pods.
pub(super) fn changes_lists(diff: &RowDiff) -> bool {
    !tables(diff).is_disjoint(&[Table::PortGroup, Table::GroupAcl, Table::Nat].into())
}

/// The `nb_cfg` from which the ACLs and the policies that a process finds at its start are in effect.
/// Only `Steering` shows that the ACLs were in effect. At an earlier step, a repair may be pending.
fn initial_targets(step: Option<&Step>, written: i64) -> (i64, i64) {
    let has_acls = step == Some(&Step::Steering);
    (if has_acls { 0 } else { written }, written)
}

impl NorthReconciler {
    /// Tells how much of a network's rows is in force. Rows that were there count as in force with what was written by then; the access
    /// lists of a network that another process left steering were in force, whatever others have written since.
    pub(super) fn tell_in_force(&mut self, owner: &Owner, planned: &Planned, stands: bool) {
        let (Some(feedback), Owner::Network(name)) = (&self.feedback, owner) else {
            return;
        };
        let Some(step) = planned.plan.steps.get(name) else {
            return;
        };
        let configured = self.north.with_replica(ovn::in_force::configured);
        let configured = configured.and_then(Result::ok).flatten();
        let Some(configured) = configured.filter(|_| stands || self.lists_stand) else {
            feedback.note_rows(name, *step, Part::Partial, Part::Partial);
            return;
        };
        let written = configured.written;
        let targets = self.targets.entry(owner.clone());
        let target = targets.or_insert(initial_targets(Some(step), written));
        // A database that was made anew counts from the beginning.
        *target = (target.0.min(written), target.1.min(written));
        let (untracked, steering) = *target;
        let part = |target: i64, is_wanted: bool| match (configured.in_force >= target, is_wanted) {
            (false, _) => Part::Partial,
            (true, true) => Part::Whole,
            (true, false) => Part::Gone,
        };
        let untracked = part(untracked, *step >= Step::Untracked);
        let steering = part(steering, *step >= Step::Steering);
        // A set or a policy that cannot be written now takes nothing from what carries packets.
        let steering = if stands { steering } else { Part::Partial };
        feedback.note_rows(name, *step, untracked, steering);
    }

    /// Remembers from where on what was written is in force.
    pub(super) fn note_target(&mut self, owner: &Owner, planned: &Planned, diff: &RowDiff) {
        let configured = self.north.with_replica(ovn::in_force::configured);
        let Some(Ok(Some(configured))) = configured else {
            // A write whose number is not known is in force with the next one.
            return;
        };
        let tables = tables(diff);
        let written = configured.written;
        let step = match owner {
            Owner::Network(name) => planned.plan.steps.get(name),
            Owner::Node => None,
        };
        let target = self
            .targets
            .entry(owner.clone())
            .or_insert(initial_targets(step, written));
        if changes_lists(diff) {
            target.0 = written;
        }
        if tables.contains(&Table::Policy) || tables.contains(&Table::AddressSet) {
            target.1 = written;
        }
    }
}
