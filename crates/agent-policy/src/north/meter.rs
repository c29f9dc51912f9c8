//! The meters that limit the policy logs of each namespace and cluster-scoped policy.
//!
//! The allowing ACLs share one meter. That of the denying ACLs is fair, so OVN gives each its own copy, whose counters are the
//! metric of denied packets. The rate of a copy falls as their number grows.

use std::collections::BTreeMap;

use ovsdb::{AccessError, Condition, Datum, MonitorTable, Replica, Row, Transaction};
use plan_policy::Planner;

use super::{ACL, Ids};

pub(crate) const TABLE: &str = "Meter";
/// The start of the meters' names. OVN appends two underscores and the ACL's UUID for each copy of a fair meter.
pub const LOG_METER: &str = plan_policy::logging::METER_PREFIX;
/// A meter of earlier releases, which all namespaces shared.
pub const SHARED_LOG_METER: &str = "noverlay_np_log_shared";
/// Records per second and ACL.
pub(crate) const DEFAULT_RATE: u32 = 20;
/// All ACLs of one meter together log as much as this many single ones.
const FULL_RATES: i64 = 5;
/// The `external_ids` key of a logged ACL. The last word of its value is the meter.
pub(super) const SUMMARY: &str = "noverlay.io/log";

pub(super) fn monitor() -> MonitorTable {
    MonitorTable::new(TABLE, &["name", "external_ids"])
}

/// The ACLs of one meter.
#[derive(Debug, Clone, Copy)]
struct Users {
    count: i64,
    is_shared: bool,
}

impl Users {
    /// The rate and the burst size.
    fn limits(self, rate: u32) -> [i64; 2] {
        let rate = i64::from(rate);
        let total = (rate * self.count.min(FULL_RATES)).min(u32::MAX.into());
        if self.is_shared {
            [total; 2]
        } else {
            [(total / self.count).max(1), rate]
        }
    }
}

/// Adds the operations that give the planned ACLs their meters, and deletes the meters that no ACL uses any longer.
pub(crate) fn ensure(
    mut transaction: Transaction,
    replica: &Replica,
    planner: &Planner,
    rate: u32,
) -> Result<Transaction, AccessError> {
    let mut wanted = BTreeMap::new();
    for log in planner.all_logs() {
        let (count, is_shared) = (0, log.is_shared);
        wanted
            .entry(log.meter.as_str())
            .or_insert(Users { count, is_shared })
            .count += 1;
    }
    let mut existing = BTreeMap::new();
    for (uuid, row) in replica.table(TABLE)? {
        let name: &str = row.get("name")?;
        existing.extend(name.starts_with(LOG_METER).then_some((name, (*uuid, row))));
    }
    for (name, users) in wanted {
        let [rate, burst] = users.limits(rate);
        let ids = Datum::map([("noverlay.io/rate", format!("{rate} {burst}"))]);
        let actual = existing.remove(name);
        if actual.is_some_and(|(_, row)| row.datum("external_ids") == Some(&ids)) {
            continue;
        }
        let band = ovsdb::random_uuid();
        let limit = Row::new()
            .with("action", "drop")
            .with("rate", rate)
            .with("burst_size", burst);
        let meter = Row::new()
            .with("name", name)
            .with("unit", "pktps")
            .with("fair", !users.is_shared)
            .with("bands", band)
            .with("external_ids", ids);
        transaction = transaction.insert("Meter_Band", band, limit);
        transaction = match actual {
            Some((uuid, _)) => transaction.update(TABLE, vec![Condition::uuid(uuid)], meter),
            None => transaction.insert(TABLE, ovsdb::random_uuid(), meter),
        };
    }
    // A postponed policy keeps its ACLs, which would log without a limit.
    for acl in replica.table(ACL)?.values() {
        if existing.is_empty() {
            break;
        }
        let summary = acl.get::<Ids<'_>>("external_ids")?.remove(SUMMARY);
        if let Some(name) = summary.and_then(|text| text.rsplit(' ').next()) {
            existing.remove(name);
        }
    }
    Ok(existing.into_values().fold(transaction, |all, (uuid, _)| {
        all.delete(TABLE, vec![Condition::uuid(uuid)])
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_rules_do_not_log_more() {
        let limits = |count, is_shared| Users { count, is_shared }.limits(DEFAULT_RATE);
        assert_eq!(
            [1, 5, 95].map(|n| limits(n, true)),
            [[20, 20], [100, 100], [100, 100]]
        );
        assert_eq!(
            [1, 5, 10, 95].map(|n| limits(n, false)),
            [[20, 20], [20, 20], [10, 20], [1, 20]]
        );
    }
}
