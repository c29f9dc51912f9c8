//! Plans Northbound transactions: it allocates addresses, and creates, restores and deletes logical switch ports.
//!
//! Invariant: a transaction that adds a port commits only if the switch still has the ports and addresses of the view.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use cni_protocol::{Code, Failure, Sandbox};
use model::NetworkName;
use model::address::InterfaceAddr;
use ovsdb::{
    AccessError, Condition, Datum, Mutation, Replica, Row, Transaction, Uuid, random_uuid,
};
use pod_network::{Networks, NodeNetwork};
use tokio::sync::watch;

use super::{North, PORT, SWITCH, Switch, remote};
use crate::allocator::{Allocator, capacity};
use crate::bandwidth::Limits;
use crate::database::{Outcomes, Schema};
use crate::isolation::Admit;
use crate::layer2::plan::RemotePorts;
use crate::port::{Port, Role};
use crate::{isolation, layout};

/// A change to the ports of one sandbox.
pub(crate) enum Change {
    /// Allocates addresses for these ports and creates them.
    Create {
        ports: Vec<Port>,
        /// Addresses of running pods whose logical switch ports are still to be restored, and those that other namespaces list.
        reserved: Vec<(NetworkName, IpAddr)>,
    },
    /// Corrects these ports, and creates the missing ones in the disabled state.
    Restore(Vec<Port>),
    /// Enables these ports.
    Enable(Vec<Port>),
    /// Deletes the ports of a sandbox.
    Remove(Sandbox),
    /// Records a port's bandwidth limits. The next transaction creates their QoS rows.
    Limit(Port, Limits),
    /// Makes these the ports of other nodes' pods, on the switches that are named.
    Remote(RemotePorts),
    /// Only corrects the port group of the locked ports and the QoS rows, as every change does.
    Isolate,
}

/// The state that outlives a transaction.
pub(crate) struct Writer {
    networks: watch::Receiver<Option<Arc<Networks>>>,
    allocators: BTreeMap<NetworkName, Allocator>,
    /// What locked ports admit, once that is known.
    pub(crate) admit: watch::Sender<Option<Admit>>,
}

impl Writer {
    pub(crate) fn new(networks: watch::Receiver<Option<Arc<Networks>>>) -> Self {
        let allocators = BTreeMap::new();
        Self {
            networks,
            allocators,
            admit: watch::Sender::default(),
        }
    }
}

impl Schema for Writer {
    const LABEL: &'static str = "north";
    const TITLE: &'static str = "OVN's Northbound database";
    type View = North;
    type Change = Change;
    /// The ports that `Create` has created.
    type Output = Vec<Port>;

    fn decode(replica: &Replica) -> Result<North, AccessError> {
        North::decode(replica)
    }

    fn plan(
        &mut self,
        view: &North,
        changes: &[&Change],
    ) -> (Option<Transaction>, Outcomes<Vec<Port>>) {
        let networks = self.networks.borrow().clone();
        let mut batch = Batch {
            view,
            networks: networks.as_deref(),
            allocators: &mut self.allocators,
            used: BTreeMap::new(),
            inserts: Vec::new(),
            updates: Vec::new(),
            removals: BTreeSet::new(),
            remote: Vec::new(),
        };
        let outcomes = changes.iter().map(|change| batch.add(change)).collect();
        (batch.transaction(*self.admit.borrow()), outcomes)
    }
}

struct Insert<'a> {
    uuid: Uuid,
    switch: &'a Switch,
    port: Port,
    is_enabled: bool,
}

/// One transaction under construction.
struct Batch<'a> {
    view: &'a North,
    networks: Option<&'a Networks>,
    allocators: &'a mut BTreeMap<NetworkName, Allocator>,
    /// By switch, including the addresses of `inserts`.
    used: BTreeMap<Uuid, BTreeSet<IpAddr>>,
    inserts: Vec<Insert<'a>>,
    updates: Vec<(Uuid, Row)>,
    removals: BTreeSet<Uuid>,
    remote: Vec<remote::Difference>,
}

impl<'a> Batch<'a> {
    /// Adds all of a change, or nothing.
    fn add(&mut self, change: &Change) -> Result<Vec<Port>, Failure> {
        let (view, mut created) = (self.view, Vec::new());
        match change {
            Change::Create { ports, reserved } => {
                let allocated = ports.iter().map(|port| self.allocate(port, reserved));
                created = allocated.collect::<Result<_, _>>()?;
                self.insert(&created, true)?;
            }
            Change::Restore(ports) => {
                let missing = ports.iter().filter(|port| view.row(port).is_none());
                self.insert(&missing.cloned().collect::<Vec<_>>(), false)?;
                let rows = ports.iter().filter_map(|port| view.row(port));
                let changed = rows.filter(|row| !row.is_intact);
                (self.updates).extend(changed.map(|row| (row.uuid, settings(&row.port))));
            }
            Change::Enable(ports) => {
                let rows = ports.iter().filter_map(|port| view.row(port));
                let enabled = || Row::new().with("enabled", Datum::empty_set());
                let disabled = rows.filter(|row| !row.is_enabled);
                (self.updates).extend(disabled.map(|row| (row.uuid, enabled())));
            }
            Change::Remove(sandbox) => {
                for row in view.ports.values().filter(|r| r.port.sandbox == *sandbox) {
                    let allocator = self.allocators.entry(row.port.network.clone());
                    let allocator = allocator.or_default();
                    row.port.ips().for_each(|ip| allocator.free(ip));
                    self.removals.insert(row.uuid);
                }
            }
            Change::Limit(port, limits) => {
                let mut ids = external_ids(port);
                ids.extend(limits.iter().map(|(of, rate)| (of.key(), rate.to_string())));
                let update = Row::new().with("external_ids", ids);
                self.updates
                    .extend(view.row(port).map(|row| (row.uuid, update)));
            }
            Change::Remote(wanted) => self.remote = remote::differences(view, wanted),
            Change::Isolate => {}
        }
        Ok(created)
    }

    fn locate(&self, port: &Port) -> Result<(&'a NodeNetwork, &'a Switch), Failure> {
        let networks = self.networks.ok_or_else(crate::failures::starting)?;
        let network = layout::built(networks, &port.network)?;
        Ok((network, self.view.switch(network)?))
    }

    fn used(&mut self, switch: &Switch) -> &mut BTreeSet<IpAddr> {
        let used = self.used.entry(switch.uuid);
        used.or_insert_with(|| self.view.used(switch))
    }

    fn allocate(
        &mut self,
        port: &Port,
        reserved: &[(NetworkName, IpAddr)],
    ) -> Result<Port, Failure> {
        if port.tunnel_key.is_some() {
            return Ok(port.clone());
        }
        let (network, switch) = self.locate(port)?;
        let mut used = self.used(switch).clone();
        let reserved = reserved.iter().filter(|(name, _)| *name == port.network);
        used.extend(reserved.map(|(_, ip)| ip));
        let allocator = self.allocators.entry(port.network.clone()).or_default();
        let mut port = port.clone();
        for &subnet in &network.subnets {
            let ip = allocator.allocate(subnet, &used).ok_or_else(|| {
                let (name, count) = (&port.network, capacity(subnet));
                let message = format!(
                    "subnet {subnet} of network {name} is exhausted: all {count} pod addresses are in use"
                );
                Failure::new(Code::SUBNET_EXHAUSTED, message)
            })?;
            let len = subnet.bits();
            port.addresses.push(InterfaceAddr { ip, len });
        }
        port.addresses.sort_by_key(|address| address.ip);
        Ok(port)
    }

    fn insert(&mut self, ports: &[Port], is_enabled: bool) -> Result<(), Failure> {
        let mut inserts = Vec::new();
        for port in ports {
            let (name, (_, switch)) = (port.name(), self.locate(port)?);
            let mut foreign = self.view.foreign.values();
            if self.view.ports.contains_key(&name) || foreign.any(|other| other.name == name) {
                let message = format!("another logical switch port already has the name {name}");
                return Err(Failure::new(Code::REFUSED, message));
            }
            let used = self.used(switch);
            if let Some(ip) = port.ips().find(|ip| used.contains(ip)) {
                let message = format!("another logical switch port has the pod's address {ip}");
                return Err(Failure::new(Code::DAMAGED, message));
            }
            inserts.push(Insert {
                uuid: random_uuid(),
                switch,
                port: port.clone(),
                is_enabled,
            });
        }
        for insert in inserts {
            self.used(insert.switch).extend(insert.port.ips());
            self.inserts.push(insert);
        }
        Ok(())
    }

    fn transaction(self, admit: Option<Admit>) -> Option<Transaction> {
        let mut transaction = Transaction::new("OVN_Northbound").comment("noverlay: pods");
        for switch in self.view.switches.values() {
            transaction = self.change_ports(transaction, switch);
        }
        for insert in &self.inserts {
            transaction = transaction.insert(PORT, insert.uuid, row(insert));
        }
        for (uuid, row) in &self.updates {
            transaction = transaction.update(PORT, vec![Condition::uuid(*uuid)], row.clone());
        }
        if let Some(network) = self.networks.and_then(Networks::default_network) {
            let inserts = self.inserts.iter();
            let inserts = inserts.filter(|new| new.port.role == Role::InfrastructureLocked);
            let kept = self.view.locked().filter(|id| !self.removals.contains(id));
            let locked = kept.chain(inserts.map(|new| new.uuid)).collect();
            let group = self.view.group.as_ref();
            let changes = isolation::changes(group, locked, network, admit);
            transaction = isolation::apply(transaction, group, changes);
        }
        transaction = self
            .view
            .qos_differences()
            .fold(transaction, Transaction::push);
        for difference in self.remote {
            transaction = difference.apply(transaction);
        }
        (transaction.operations().len() > 1).then_some(transaction)
    }

    /// The server deletes a port when no switch refers to it.
    fn change_ports(&self, mut transaction: Transaction, switch: &Switch) -> Transaction {
        let this = || vec![Condition::uuid(switch.uuid)];
        let inserts = self.inserts.iter().filter(|n| n.switch.uuid == switch.uuid);
        let added: Vec<Uuid> = inserts.map(|new| new.uuid).collect();
        if !added.is_empty() {
            let ports = Row::new().with("ports", switch.ports.clone());
            transaction = transaction.guard(SWITCH, this(), ports);
            let foreign = self.view.foreign.iter();
            for (uuid, port) in foreign.filter(|(uuid, _)| switch.ports.contains(uuid)) {
                let addresses = Row::new().with("addresses", port.addresses.clone());
                transaction = transaction.guard(PORT, vec![Condition::uuid(*uuid)], addresses);
            }
        }
        let removed = &self.removals & &switch.ports;
        if added.is_empty() && removed.is_empty() {
            return transaction;
        }
        let mutations = vec![
            Mutation::insert("ports", added),
            Mutation::delete("ports", removed),
        ];
        transaction.mutate(SWITCH, this(), mutations)
    }
}

fn external_ids(port: &Port) -> BTreeMap<&'static str, String> {
    let mut ids = port.external_ids();
    ids.insert("pod", "true".to_owned());
    if !port.network.is_default() {
        ids.insert("k8s.ovn.org/nad", port.attachment());
        ids.insert(
            "k8s.ovn.org/topology",
            port.tunnel_key.map_or("layer3", |_| "layer2").to_owned(),
        );
    }
    ids
}

fn row(insert: &Insert<'_>) -> Row {
    let port = &insert.port;
    settings(port)
        .with("name", port.name())
        .with("external_ids", external_ids(port))
        .with("enabled", (!insert.is_enabled).then_some(false))
}

fn settings(port: &Port) -> Row {
    Row::new()
        .with("addresses", port.address_column())
        .with("port_security", port.address_column())
        .with("options", port.options())
}
