//! Reads which pods are connected to Open vSwitch.

use std::collections::{BTreeMap, BTreeSet};

use agent_core::Context;
use ovsdb::{Client, Condition, MonitorTable, Replica};

use super::state::{State, publish};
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

/// Never ends. Publishes the ports whose flows OVN has installed.
///
/// The others have no connections to protect. After the loss of a database they also have no ACLs, so nothing may delay those.
pub(super) async fn follow_running(switch: &Client, state: &State) {
    let mut status = switch.watch();
    loop {
        publish(
            &state.running,
            switch.with_replica(installed).unwrap_or_default(),
        );
        if status.changed().await.is_err() {
            return;
        }
    }
}

fn installed(replica: &Replica) -> BTreeSet<String> {
    let rows = replica.table(INTERFACE).into_iter().flatten();
    let ports = rows.filter_map(|(_, row)| {
        let mut ids = row.get::<Ids<'_>>("external_ids").ok()?;
        let port = ids.remove("iface-id")?;
        (ids.get("ovn-installed") == Some(&"true")).then(|| port.to_owned())
    });
    ports.collect()
}

pub(super) fn is_userspace(replica: &Replica) -> bool {
    replica.table(BRIDGE).is_ok_and(|rows| !rows.is_empty())
}
