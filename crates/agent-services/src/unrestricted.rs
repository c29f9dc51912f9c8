//! Deletes the port group `noverlay_services_unrestricted`, which only releases without first-use VIPs need.

use agent_core::rows::{self, Owned};
use ovsdb::{AccessError, MonitorTable, Replica, Transaction};

use crate::acls::is_managed;

pub(crate) const GROUP: &str = "Port_Group";

pub(crate) fn monitor() -> MonitorTable {
    MonitorTable::new(GROUP, &["name", "ports"]).or(is_managed())
}

pub(crate) fn delete(replica: &Replica) -> Result<Transaction, AccessError> {
    let existing = replica.table(GROUP)?.iter();
    let existing = existing.map(|(uuid, record)| Owned::found(GROUP, *uuid, record));
    let start = Transaction::new(ovn::north::DATABASE);
    Ok(rows::diff(existing.collect(), []).fold(start, Transaction::push))
}
