//! The meters that limit the policy logs. The main one is fair, so OVN gives each ACL its own copy.

use ovsdb::{AccessError, Condition, Datum, MonitorTable, Replica, Row, Transaction};

pub(crate) const TABLE: &str = "Meter";
/// The meter's name. OVN appends two underscores and the ACL's UUID for each copy.
pub const LOG_METER: &str = "noverlay_np_log";
/// The meter for the excess rules of all namespaces.
pub const SHARED_LOG_METER: &str = "noverlay_np_log_shared";
/// Records per second and ACL.
pub(crate) const DEFAULT_RATE: u32 = 20;

pub(super) fn monitor() -> MonitorTable {
    MonitorTable::new(TABLE, &["name", "external_ids"])
}

pub(super) fn name(is_shared: bool) -> &'static str {
    if is_shared {
        SHARED_LOG_METER
    } else {
        LOG_METER
    }
}

pub(crate) fn ensure(
    transaction: Transaction,
    replica: &Replica,
    rate: u32,
) -> Result<Transaction, AccessError> {
    ensure_one(
        ensure_one(transaction, replica, rate, false)?,
        replica,
        rate.saturating_mul(10),
        true,
    )
}

/// Creates the meter, or replaces it if it was created with another rate.
fn ensure_one(
    mut transaction: Transaction,
    replica: &Replica,
    rate: u32,
    is_shared: bool,
) -> Result<Transaction, AccessError> {
    let ids = Datum::map([("noverlay.io/rate", rate.to_string())]);
    for (uuid, row) in replica.table(TABLE)? {
        if row.get::<&str>("name")? == name(is_shared) {
            if row.datum("external_ids") == Some(&ids) {
                return Ok(transaction);
            }
            transaction = transaction.delete(TABLE, vec![Condition::uuid(*uuid)]);
        }
    }
    let (band, rate) = (ovsdb::random_uuid(), i64::from(rate));
    let limit = Row::new()
        .with("action", "drop")
        .with("rate", rate)
        .with("burst_size", rate);
    let meter = Row::new()
        .with("name", name(is_shared))
        .with("unit", "pktps")
        .with("fair", !is_shared)
        .with("bands", band)
        .with("external_ids", ids);
    Ok(transaction
        .insert("Meter_Band", band, limit)
        .insert(TABLE, ovsdb::random_uuid(), meter))
}
