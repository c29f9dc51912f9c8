//! Finds the switches and routers in a diff. ovn-northd 26.03.1 aborts if one iteration deletes one and creates another.

use agent_core::reuse::Reuse;
use model::diff::Diff;
use model::nb::{Columns, RowKey, Table};

type RowDiff = Diff<RowKey, Columns, ovsdb::Uuid>;

fn is_datapath(key: &RowKey) -> bool {
    [Table::Switch, Table::Router].contains(&key.table)
}

/// One entry for each that is created, and one for each that is deleted.
fn changes(diff: &RowDiff) -> (Vec<()>, Vec<()>) {
    let created = diff.create.iter().filter(|(key, _)| is_datapath(key));
    let deleted = diff.delete.iter().filter(|(_, key)| is_datapath(key));
    (created.map(drop).collect(), deleted.map(drop).collect())
}

/// Whether a diff creates or deletes any.
pub(super) fn are_changed(diff: &RowDiff) -> bool {
    let (created, deleted) = changes(diff);
    !created.is_empty() || !deleted.is_empty()
}

/// Reduces a diff that does both to its deletions of switches and routers, and returns whether it did.
pub(super) fn delete_first(diff: &mut RowDiff) -> bool {
    let (created, deleted) = changes(diff);
    let does_both = !created.is_empty() && !deleted.is_empty();
    if does_both {
        diff.create.clear();
        diff.update.clear();
        diff.delete.retain(|(_, key)| is_datapath(key));
    }
    does_both
}

/// Runs the write of a diff, once ovn-northd has processed the deletions that it must not meet.
pub(super) async fn write<T>(
    reuse: &mut Reuse<()>,
    diff: &RowDiff,
    write: impl Future<Output = T>,
) -> T {
    let (created, deleted) = changes(diff);
    reuse.write(&created, deleted, write).await
}
