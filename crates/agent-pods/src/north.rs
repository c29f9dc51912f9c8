//! The Northbound database as this component sees it: switches, their ports and the addresses in use.

mod remote;
mod write;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use agent_core::rows::{self, Owned};
use cni_protocol::Failure;
use ovsdb::{AccessError, Condition, Datum, MonitorTable, Operation, Record, Replica, Uuid};
use pod_network::NodeNetwork;

pub(crate) use self::write::{Change, Writer};
use crate::bandwidth::{self, Limits};
use crate::isolation::{self, Group};
use crate::port::{Port, Role};
use crate::qos;

const SWITCH: &str = "Logical_Switch";
const PORT: &str = "Logical_Switch_Port";
const ADDRESS_COLUMNS: [&str; 3] = ["addresses", "dynamic_addresses", "port_security"];

/// What to monitor. Ports of other nodes are left out, unless they are pods' ports.
pub(crate) fn monitor() -> Vec<MonitorTable> {
    let columns = ["name", "external_ids", "options", "enabled", "up"];
    let ports = MonitorTable::new(PORT, &[&columns[..], &ADDRESS_COLUMNS].concat());
    let local = Condition::new("type", ovsdb::Function::NotEqual, "remote");
    let switches = MonitorTable::new(SWITCH, &["name", "ports", "qos_rules"]);
    [
        vec![
            switches,
            ports.or(local).or(remote::marked()),
            qos::monitor(),
        ],
        isolation::monitor(),
    ]
    .concat()
}

/// The decoded replica.
#[derive(Debug, Default)]
pub(crate) struct North {
    /// By name.
    pub(crate) switches: BTreeMap<String, Switch>,
    /// This component's ports, by name.
    pub(crate) ports: BTreeMap<String, SwitchPort>,
    /// The port group of the locked ports.
    pub(crate) group: Option<Group>,
    foreign: BTreeMap<Uuid, ForeignPort>,
    remote: BTreeMap<Uuid, crate::layer2::plan::Remote>,
}

/// A logical switch.
#[derive(Debug)]
pub(crate) struct Switch {
    uuid: Uuid,
    ports: BTreeSet<Uuid>,
    qos: Vec<Owned>,
}

/// A pod's logical switch port.
#[derive(Debug)]
pub(crate) struct SwitchPort {
    pub(crate) uuid: Uuid,
    pub(crate) port: Port,
    /// Whether the addresses, the port security and the binding option match the record.
    pub(crate) is_intact: bool,
    pub(crate) is_enabled: bool,
    /// Whether ovn-northd has processed the row.
    pub(crate) is_processed: bool,
    pub(crate) limits: Limits,
}

#[derive(Debug)]
struct ForeignPort {
    name: String,
    /// The column `addresses`, for guards.
    addresses: Datum,
    ips: Vec<IpAddr>,
}

impl North {
    fn decode(replica: &Replica) -> Result<Self, AccessError> {
        let mut north = Self {
            group: isolation::decode(replica)?,
            ..Self::default()
        };
        for (&uuid, record) in replica.table(SWITCH)? {
            let ports = record.get("ports")?;
            let name = record.get("name")?;
            let qos = qos::decode(replica, uuid, record.get("qos_rules")?)?;
            north.switches.insert(name, Switch { uuid, ports, qos });
        }
        for (&uuid, record) in replica.table(PORT)? {
            let name: String = record.get("name")?;
            let port = Port::from_external_ids(&record.get("external_ids")?);
            if let Some(port) = port.filter(|port| port.name() == name) {
                north.ports.insert(name, switch_port(uuid, record, port)?);
            } else if let Some(port) = remote::decode(record)? {
                north.remote.insert(uuid, port);
            } else {
                north.foreign.insert(uuid, foreign_port(name, record)?);
            }
        }
        Ok(north)
    }

    /// The row of a port, unless it belongs to another sandbox.
    pub(crate) fn row(&self, port: &Port) -> Option<&SwitchPort> {
        let row = self.ports.get(&port.name());
        row.filter(|row| row.port.sandbox == port.sandbox)
    }

    /// A network's switch.
    pub(crate) fn switch(&self, network: &NodeNetwork) -> Result<&Switch, Failure> {
        let name = &network.switch;
        self.switches.get(name).ok_or_else(|| {
            Failure::try_again(format!(
                "the node-agent is not ready: logical switch {name} does not exist yet"
            ))
        })
    }

    /// The ports that only the kubelet may reach.
    pub(crate) fn locked(&self) -> impl Iterator<Item = Uuid> + '_ {
        let rows = self.ports.values();
        let rows = rows.filter(|row| row.port.role == Role::InfrastructureLocked);
        rows.map(|row| row.uuid)
    }

    /// How the QoS rows differ from the limits that the ports record.
    pub(crate) fn qos_differences(&self) -> impl Iterator<Item = Operation> + '_ {
        self.switches.values().flat_map(|switch| {
            let ports = self.ports.iter();
            let ports = ports.filter(|(_, row)| switch.ports.contains(&row.uuid));
            let wanted = ports.flat_map(|(name, row)| {
                let limits = row.limits.iter();
                limits.map(|(direction, rate)| qos::limit(switch.uuid, name, *direction, *rate))
            });
            rows::diff(switch.qos.clone(), wanted)
        })
    }

    /// The addresses of all ports of a switch.
    pub(crate) fn used(&self, switch: &Switch) -> BTreeSet<IpAddr> {
        let own = self.ports.values();
        let own = own.filter(|row| switch.ports.contains(&row.uuid));
        let foreign = switch.ports.iter().filter_map(|id| self.foreign.get(id));
        own.flat_map(|row| row.port.ips())
            .chain(foreign.flat_map(|port| port.ips.iter().copied()))
            .collect()
    }
}

fn switch_port(uuid: Uuid, record: &Record, port: Port) -> Result<SwitchPort, AccessError> {
    let addresses = port.address_column();
    let options: BTreeMap<&str, &str> = record.get("options")?;
    Ok(SwitchPort {
        uuid,
        is_intact: record.get::<Vec<&str>>("addresses")? == [&addresses]
            && record.get::<Vec<&str>>("port_security")? == [&addresses]
            && port
                .options()
                .iter()
                .all(|(key, value)| options.get(key).copied() == Some(value)),
        is_enabled: record.get::<Option<bool>>("enabled")? != Some(false),
        is_processed: record.get::<Option<bool>>("up")?.is_some(),
        limits: bandwidth::recorded(&record.get("external_ids")?),
        port,
    })
}

fn foreign_port(name: String, record: &Record) -> Result<ForeignPort, AccessError> {
    let mut ips = Vec::new();
    for column in ADDRESS_COLUMNS {
        for entry in record.get::<Vec<&str>>(column)? {
            // A prefix length or a MAC address does not parse.
            let words = entry.split([' ', ',', '/']);
            ips.extend(words.filter_map(|word| word.parse::<IpAddr>().ok()));
        }
    }
    let addresses = record.get::<&Datum>("addresses")?.clone();
    Ok(ForeignPort {
        name,
        addresses,
        ips,
    })
}

#[cfg(test)]
mod tests;
