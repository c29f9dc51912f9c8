//! How far ovn-northd and ovn-controller have processed the Northbound database.
//! In: a replica of `NB_Global`'s sequence numbers. Out: the numbers.
//! Invariant: only three integers are monitored, so a session for them is cheap to restart.
//! Not here: incrementing `nb_cfg` (`in_force`), when a delay counts as a stall (node-agent).

use ovsdb::{AccessError, MonitorTable, Replica};

use crate::global::TABLE;

/// The sequence numbers of `NB_Global`; see `ovn-nb(5)`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Progress {
    /// What clients have written.
    pub nb_cfg: i64,
    /// What ovn-northd has written to the Southbound database.
    pub sb_cfg: i64,
    /// What ovn-controller has installed. Remote chassis do not count.
    pub hv_cfg: i64,
}

/// What to monitor.
#[must_use]
pub fn monitor() -> MonitorTable {
    MonitorTable::new(TABLE, &["nb_cfg", "sb_cfg", "hv_cfg"])
}

/// The sequence numbers, or `None` until ovn-northd has created the row.
///
/// # Errors
/// If the columns are not monitored.
pub fn read(replica: &Replica) -> Result<Option<Progress>, AccessError> {
    let Some(record) = replica.table(TABLE)?.values().next() else {
        return Ok(None);
    };
    Ok(Some(Progress {
        nb_cfg: record.get("nb_cfg")?,
        sb_cfg: record.get("sb_cfg")?,
        hv_cfg: record.get("hv_cfg")?,
    }))
}
