//! The pods' ports on the integration bridge, in the Open vSwitch database.

use std::collections::{BTreeMap, BTreeSet};

use cni_protocol::{Failure, Sandbox};
use model::ovs::INTEGRATION_BRIDGE;
use ovsdb::{
    AccessError, Condition, MonitorTable, Mutation, Replica, Row, Transaction, Uuid, random_uuid,
};

use crate::database::{Outcomes, Schema};
use crate::port::{Port, marked, marker};

/// What to monitor.
pub(crate) fn monitor() -> Vec<MonitorTable> {
    let bridge = Condition::equal("name", INTEGRATION_BRIDGE);
    vec![
        MonitorTable::new("Bridge", &["datapath_type"]).or(bridge),
        MonitorTable::new("Port", &["name"]).or(marked()),
        MonitorTable::new("Interface", &["name", "external_ids", "ofport", "error"]).or(marked()),
    ]
}

/// The decoded replica.
#[derive(Debug, Default)]
pub(crate) struct OpenVswitch {
    bridge: Option<Bridge>,
    /// This component's ports, by device.
    pub(crate) ports: BTreeMap<String, BridgePort>,
}

/// The integration bridge.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Bridge {
    uuid: Uuid,
    pub(crate) is_userspace: bool,
}

/// A pod's port and its interface.
#[derive(Debug)]
pub(crate) struct BridgePort {
    uuid: Uuid,
    pub(crate) port: Port,
    pub(crate) state: State,
}

/// How far Open vSwitch and OVN have come with a port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum State {
    /// ovs-vswitchd has not processed it.
    New,
    /// ovs-vswitchd cannot open the device.
    Failed(String),
    /// It has an OpenFlow port number.
    Open,
    /// ovn-controller has installed its flows.
    Installed,
}

impl OpenVswitch {
    pub(crate) fn bridge(&self) -> Result<Bridge, Failure> {
        self.bridge.ok_or_else(|| {
            Failure::try_again(format!(
                "Open vSwitch has no bridge {INTEGRATION_BRIDGE}; check that ovn-controller is running"
            ))
        })
    }

    pub(crate) fn state(&self, device: &str) -> Option<&State> {
        self.ports.get(device).map(|row| &row.state)
    }
}

/// A change to the ports of one sandbox.
pub(crate) enum Change {
    /// Adds the ports that are missing.
    Add(Vec<Port>),
    /// Deletes the ports of a sandbox.
    Remove(Sandbox),
}

pub(crate) struct Writer;

impl Schema for Writer {
    const LABEL: &'static str = "switch";
    const TITLE: &'static str = "the Open vSwitch database";
    type View = OpenVswitch;
    type Change = Change;
    type Output = ();

    fn decode(replica: &Replica) -> Result<OpenVswitch, AccessError> {
        let mut view = OpenVswitch::default();
        for (&uuid, record) in replica.table("Bridge")? {
            let is_userspace = record.get::<&str>("datapath_type")? == "netdev";
            view.bridge = Some(Bridge { uuid, is_userspace });
        }
        let mut uuids = BTreeMap::new();
        for (&uuid, record) in replica.table("Port")? {
            uuids.insert(record.get::<&str>("name")?, uuid);
        }
        for record in replica.table("Interface")?.values() {
            let (name, ids) = (record.get::<&str>("name")?, record.get("external_ids")?);
            let (Some(port), Some(&uuid)) = (Port::from_external_ids(&ids), uuids.get(name)) else {
                continue;
            };
            let state = match (record.get("error")?, record.get::<Option<i64>>("ofport")?) {
                (Some(error), _) => State::Failed(error),
                (None, Some(1..)) if ids.get("ovn-installed") == Some(&"true") => State::Installed,
                (None, Some(1..)) => State::Open,
                (None, _) => State::New,
            };
            let row = BridgePort { uuid, port, state };
            view.ports.insert(name.to_owned(), row);
        }
        Ok(view)
    }

    fn plan(
        &mut self,
        view: &OpenVswitch,
        changes: &[&Change],
    ) -> (Option<Transaction>, Outcomes<()>) {
        let (mut added, mut removed) = (Vec::new(), BTreeSet::new());
        let outcomes = changes.iter().map(|change| {
            match change {
                Change::Add(ports) => {
                    view.bridge()?;
                    added.extend(ports.iter().filter(|p| view.state(&p.device()).is_none()));
                }
                Change::Remove(sandbox) => {
                    let rows = view.ports.values().filter(|r| r.port.sandbox == *sandbox);
                    removed.extend(rows.map(|row| row.uuid));
                }
            }
            Ok(())
        });
        let outcomes = outcomes.collect();
        let bridge = view.bridge;
        let bridge = bridge.filter(|_| !added.is_empty() || !removed.is_empty());
        let transaction = bridge.map(|bridge| transaction(bridge, &added, removed));
        (transaction, outcomes)
    }
}

/// The server deletes a port and its interface when no bridge refers to them.
fn transaction(bridge: Bridge, added: &[&Port], removed: BTreeSet<Uuid>) -> Transaction {
    let this = || vec![Condition::uuid(bridge.uuid)];
    let mut transaction = Transaction::new("Open_vSwitch")
        .comment("noverlay: pods")
        .guard(
            "Bridge",
            this(),
            Row::new().with("name", INTEGRATION_BRIDGE),
        );
    let mut uuids = Vec::new();
    for port in added {
        let (uuid, interface) = (random_uuid(), random_uuid());
        let mut ids = port.external_ids();
        ids.insert("iface-id", port.name());
        ids.insert("iface-id-ver", port.pod.uid.clone());
        ids.insert("attached-mac", port.mac().to_string());
        let named = Row::new().with("name", port.device());
        let row = named.clone().with("external_ids", ids);
        transaction = transaction.insert("Interface", interface, row);
        let row = named.with("interfaces", interface);
        transaction = transaction.insert("Port", uuid, row.with("external_ids", marker()));
        uuids.push(uuid);
    }
    let mutations = vec![
        Mutation::insert("ports", uuids),
        Mutation::delete("ports", removed),
    ];
    transaction.mutate("Bridge", this(), mutations)
}
