//! Compares the egress devices' ports on the integration bridge with their plan.

use std::collections::BTreeMap;

use model::Mac;
use model::egress::Hosted;
use model::ovs::INTEGRATION_BRIDGE;
use ovsdb::{
    AccessError, Condition, Datum, MonitorTable, Mutation, Record, Replica, Row, Transaction, Uuid,
};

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
    let (mut transaction, mut mutations) = (Transaction::new("Open_vSwitch"), Vec::new());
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
        transaction = transaction.insert(
            INTERFACE,
            interface,
            row.with(
                "external_ids",
                Datum::map([OWNER, ("iface-id", &link.port)]),
            ),
        );
        let row = Row::new()
            .with("name", &name)
            .with("interfaces", interface)
            .with("external_ids", Datum::map([OWNER]));
        transaction = transaction.insert(PORT, port, row);
        mutations.push(Mutation::insert("ports", port));
    }
    mutations.extend(
        surplus
            .values()
            .map(|(port, _)| Mutation::delete("ports", *port)),
    );
    if mutations.is_empty() {
        return Ok(transaction);
    }
    Ok(transaction
        .mutate(
            "Bridge",
            vec![Condition::equal("name", INTEGRATION_BRIDGE)],
            mutations,
        )
        .comment("noverlay: egress devices"))
}
