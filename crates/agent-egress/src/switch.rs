//! Compares the egress devices' ports on the integration bridge with their plan.

use std::collections::BTreeMap;

use agent_core::rows::{self, Owned};
use model::Mac;
use model::egress::Hosted;
use model::ovs::INTEGRATION_BRIDGE;
use ovsdb::{AccessError, Condition, Datum, MonitorTable, Record, Replica, Row, Transaction, Uuid};

use crate::north::OWNER;

const PORT: &str = "Port";
const INTERFACE: &str = "Interface";

pub(crate) fn monitor() -> Vec<MonitorTable> {
    let is_owned = || Condition::includes("external_ids", Datum::map([OWNER]));
    vec![
        MonitorTable::new(PORT, &["name"]).or(is_owned()),
        MonitorTable::new(
            INTERFACE,
            &["name", "type", "mac", "mtu_request", "external_ids"],
        )
        .or(is_owned()),
    ]
}

fn by_name<'a>(
    replica: &'a Replica,
    table: &str,
) -> Result<BTreeMap<&'a str, (Uuid, &'a Record)>, AccessError> {
    replica
        .table(table)?
        .iter()
        .map(|(uuid, row)| Ok((row.get("name")?, (*uuid, row))))
        .collect()
}

/// A port that differs is replaced.
pub(crate) fn diff(replica: &Replica, wanted: &[Hosted]) -> Result<Transaction, AccessError> {
    let (mut surplus, interfaces) = (by_name(replica, PORT)?, by_name(replica, INTERFACE)?);
    let on_bridge = |port: Owned| {
        port.under(
            "Bridge",
            Condition::equal("name", INTEGRATION_BRIDGE),
            "ports",
        )
    };
    let mut missing = Vec::new();
    for hosted in wanted {
        let name = hosted.slot.device();
        let Some(link) = &hosted.link else {
            surplus.remove(name.as_str());
            continue;
        };
        let row = Row::new()
            .with("name", &name)
            .with("type", "internal")
            .with("mac", Mac::of_ip(hosted.address).to_string())
            .with("mtu_request", link.mtu);
        if let Some((_, found)) = interfaces.get(name.as_str())
            && row
                .columns()
                .all(|(column, value)| found.datum(column) == Some(value))
            && found
                .get::<BTreeMap<&str, &str>>("external_ids")?
                .get("iface-id")
                == Some(&link.port.as_str())
        {
            surplus.remove(name.as_str());
            continue;
        }
        let (interface, port) = (ovsdb::random_uuid(), ovsdb::random_uuid());
        let ids = Datum::map([OWNER, ("iface-id", &link.port)]);
        missing.push(Owned::new(INTERFACE, row.with("external_ids", ids)).at(interface));
        let row = Row::new()
            .with("name", &name)
            .with("interfaces", interface)
            .with("external_ids", Datum::map([OWNER]));
        missing.push(on_bridge(Owned::new(PORT, row).at(port)));
    }
    let surplus = surplus
        .values()
        .map(|(uuid, record)| on_bridge(Owned::found(PORT, *uuid, record)));
    Ok(rows::diff(surplus.collect(), missing)
        .fold(Transaction::new("Open_vSwitch"), Transaction::push))
}
