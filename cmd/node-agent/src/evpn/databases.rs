//! The OVSDB side of MAC-VRFs: their ports on the integration bridge, and the addresses of their local pods.

use std::collections::BTreeMap;

use agent_core::COMPONENT;
use agent_core::rows::{self, Owned};
use agent_core::transact::transact;
use anyhow::{Context, Result};
use model::NetworkName;
use model::evpn::Device;
use model::ovs::INTEGRATION_BRIDGE;
use netlink::evpn::Stations;
use ovsdb::{AccessError, Condition, Datum, MonitorTable, Replica, Row, Transaction};
use plan_node::evpn::Site;
use prometheus::IntCounterVec;

use crate::lazy_session::Session;
use crate::sources::Sources;

const OWNER: (&str, &str) = (COMPONENT, "evpn");
const PORT: &str = "Port";
const INTERFACE: &str = "Interface";

pub(super) struct Databases {
    north: Session,
    switch: Session,
    transactions: IntCounterVec,
}

impl Databases {
    pub(super) fn new(sources: &Sources) -> Result<Self> {
        let marked = |pair| Condition::includes("external_ids", Datum::map([pair]));
        let ports = vec![
            MonitorTable::new(PORT, &["name"]).or(marked(OWNER)),
            MonitorTable::new(INTERFACE, &["name", "mtu_request", "external_ids"])
                .or(marked(OWNER)),
        ];
        Ok(Self {
            north: Session::of_pods(sources)?,
            switch: Session::new(crate::databases::switch(&sources.settings)?, ports),
            transactions: sources.metrics.transactions.clone(),
        })
    }

    /// Returns `None` at once if no session is open.
    pub(super) async fn changed(&mut self) -> Option<()> {
        tokio::select! {
            Some(()) = self.north.changed() => Some(()),
            Some(()) = self.switch.changed() => Some(()),
            else => None,
        }
    }

    /// Also opens and closes the sessions.
    pub(super) async fn write_ports(&mut self, site: &Site) -> Result<()> {
        if site.tenants.values().any(|tenant| tenant.segment.is_some()) {
            self.north.connect().await;
        } else {
            self.north.close();
        }
        let client = self.switch.connect().await;
        let transaction = client
            .with_replica(|replica| diff(replica, site))
            .context("the Open vSwitch database is not connected")??;
        if !transaction.is_empty() {
            transact(
                "switch",
                &client,
                &transaction.comment("noverlay: EVPN ports"),
                &self.transactions,
            )
            .await?;
        }
        if site.is_empty() {
            self.switch.close();
        }
        Ok(())
    }

    pub(super) fn pods(&self, network: &NetworkName) -> Result<Stations> {
        self.north.pods(network)
    }
}

/// A port that differs is replaced.
fn diff(replica: &Replica, site: &Site) -> Result<Transaction, AccessError> {
    let on_bridge = |port: Owned| {
        port.under(
            "Bridge",
            Condition::equal("name", INTEGRATION_BRIDGE),
            "ports",
        )
    };
    let mut wanted = BTreeMap::from_iter(site.tenants.values().filter_map(|tenant| {
        Some((
            Device::MacPort.name(tenant.id),
            (
                tenant.segment.as_ref()?.port.as_str(),
                i64::from(tenant.mtu),
            ),
        ))
    }));
    let mut kept = Vec::from_iter(site.unknown.keys().map(|id| Device::MacPort.name(*id)));
    for row in replica.table(INTERFACE)?.values() {
        let (name, ids): (&str, BTreeMap<&str, &str>) =
            (row.get("name")?, row.get("external_ids")?);
        if wanted.get(name).copied() == ids.get("iface-id").copied().zip(row.get("mtu_request")?) {
            kept.extend(wanted.remove_entry(name).map(|(name, _)| name));
        }
    }
    let (mut surplus, mut missing) = (Vec::new(), Vec::new());
    for (uuid, row) in replica.table(PORT)? {
        if !kept.contains(&row.get::<&str>("name")?.to_owned()) {
            surplus.push(on_bridge(Owned::found(PORT, *uuid, row)));
        }
    }
    for (name, (switch_port, mtu)) in wanted {
        let (interface, named) = (ovsdb::random_uuid(), || Row::new().with("name", &name));
        let row = named()
            .with("type", "internal")
            .with("mtu_request", mtu)
            .with(
                "external_ids",
                Datum::map([OWNER, ("iface-id", switch_port)]),
            );
        missing.push(Owned::new(INTERFACE, row).at(interface));
        let row = named()
            .with("interfaces", interface)
            .with("external_ids", Datum::map([OWNER]));
        missing.push(on_bridge(Owned::new(PORT, row).at(ovsdb::random_uuid())));
    }
    Ok(rows::diff(surplus, missing)
        .fold(Transaction::new(ovn::switch::DATABASE), Transaction::push))
}
