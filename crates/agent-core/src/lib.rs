//! What the node-agent shares with its pod, Service and network policy components.

pub mod attached;
mod compat;
pub mod conntrack;
pub mod events;
pub mod faults;
pub mod logged_packets;
pub mod nft;
mod openflow;
pub mod port_groups;
pub mod ports;
pub mod readiness;
pub mod resync;
pub mod reuse;
pub mod rows;
pub mod sequence;
pub mod transact;

use std::sync::Arc;

use model::names::NodeName;
use ovsdb::{Client, ClientConfig, MonitorTable};
use pod_network::Networks;
use prometheus::{IntCounterVec, Registry};
use telemetry::Readiness;
use tokio::sync::watch;

/// The `external_ids` key that names the component that owns a row.
pub const COMPONENT: &str = "noverlay.io/component";

/// The inputs of a component.
#[derive(Clone)]
pub struct Context {
    /// This node.
    pub node: NodeName,
    /// The API client.
    pub kube: kube::Client,
    /// The node's networks. It holds `None` until the node and all networks have been read, and changes only if the value does.
    pub networks: watch::Receiver<Option<Arc<Networks>>>,
    /// How to reach the Northbound database.
    pub north: ClientConfig,
    /// How to reach the Open vSwitch database.
    pub switch: ClientConfig,
    /// The registry behind `/metrics`.
    pub registry: Registry,
    /// The conditions behind `/readyz`.
    pub readiness: Readiness,
    /// The counter for [`transact::transact`].
    pub transactions: IntCounterVec,
}

impl Context {
    /// Opens a Northbound session that monitors `tables`.
    #[must_use]
    pub fn connect_north(&self, tables: Vec<MonitorTable>) -> Client {
        let base = self.north.clone();
        Client::connect(ClientConfig { tables, ..base })
    }

    /// Opens an Open vSwitch database session that monitors `tables`.
    #[must_use]
    pub fn connect_switch(&self, tables: Vec<MonitorTable>) -> Client {
        let base = self.switch.clone();
        Client::connect(ClientConfig { tables, ..base })
    }
}
