//! The port group of the pods that may use node ports beyond the limit. It exists only while there are such ports.
//!
//! It lists the exceptions, so a new pod is restricted before any write.

use std::collections::BTreeSet;

use agent_core::ports;
use agent_core::rows::{self, Owned};
use ovsdb::{AccessError, Condition, Datum, MonitorTable, Replica, Row, Transaction};
use plan_services::{NodePorts, UNRESTRICTED_PORTS};
use pod_network::Networks;

use crate::acls::{MARKER, is_managed};
use crate::row_ids::hashed_uuid;

pub(crate) const GROUP: &str = "Port_Group";
const PORT: &str = "Logical_Switch_Port";

pub(crate) fn monitor() -> [MonitorTable; 2] {
    [
        MonitorTable::new(GROUP, &["name", "ports"]).or(is_managed()),
        MonitorTable::new(PORT, &["name", "external_ids"]).or(Condition::equal("type", "")),
    ]
}

pub(crate) fn update(
    replica: &Replica,
    networks: &Networks,
    nodes: &NodePorts,
) -> Result<Transaction, AccessError> {
    let mut wanted = Vec::new();
    if !nodes.excess().is_empty() {
        let mut members = BTreeSet::new();
        for (uuid, row) in replica.table(PORT)? {
            let name = row.get::<&str>("name")?;
            // OVN ignores an ACL whose group has no port on its switch.
            if networks
                .built
                .values()
                .any(|built| built.management_port == name)
                || ports::primary(row)?.is_some_and(|(pod, _)| !nodes.is_restricted(&pod.namespace))
            {
                members.insert(*uuid);
            }
        }
        let row = Row::new()
            .with("name", UNRESTRICTED_PORTS)
            .with("ports", members)
            .with("external_ids", Datum::map([MARKER]));
        wanted.push(Owned::new(GROUP, row).at(hashed_uuid(UNRESTRICTED_PORTS)));
    }
    let existing = replica.table(GROUP)?.iter();
    let existing = existing.map(|(uuid, record)| Owned::found(GROUP, *uuid, record));
    let start = Transaction::new(ovn::north::DATABASE);
    Ok(rows::diff(existing.collect(), wanted).fold(start, Transaction::push))
}
