//! Reads which pods are connected to Open vSwitch.

use std::collections::BTreeMap;

use agent_core::Context;
use ovsdb::{Client, Condition, MonitorTable, Replica};

use crate::north::Ids;

const INTERFACE: &str = "Interface";
const BRIDGE: &str = "Bridge";

pub(super) fn connect(context: &Context) -> Client {
    context.connect_switch(vec![
        MonitorTable::new(BRIDGE, &["name"]).or(Condition::equal("datapath_type", "netdev")),
        MonitorTable::new(INTERFACE, &["name", "external_ids", "ifindex"]),
    ])
}

/// The logical switch ports, by device.
pub(super) fn ports(switch: &Client) -> Option<BTreeMap<String, String>> {
    switch.with_replica(|replica| {
        let rows = replica.table(INTERFACE).into_iter().flatten();
        let ports = rows.filter_map(|(_, row)| {
            let port = row
                .get::<Ids<'_>>("external_ids")
                .ok()?
                .remove("iface-id")?;
            Some((row.get("name").ok()?, port.to_owned()))
        });
        ports.collect()
    })
}

pub(super) fn is_userspace(replica: &Replica) -> bool {
    replica.table(BRIDGE).is_ok_and(|rows| !rows.is_empty())
}
