//! OVSDB sessions that exist only while a feature is in use.

use std::time::Duration;

use agent_core::{COMPONENT, ports};
use anyhow::{Context, Result};
use model::NetworkName;
use netlink::evpn::Stations;
use ovsdb::{Client, ClientConfig, Condition, Datum, MonitorTable, Replica, Status};
use tokio::sync::watch;

use crate::sources::Sources;

const SWITCH_PORT: &str = "Logical_Switch_Port";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// A session that opens with its first use.
pub(crate) struct Session {
    config: ClientConfig,
    open: Option<(Client, watch::Receiver<Status>)>,
}

impl Session {
    pub(crate) fn new(base: ClientConfig, tables: Vec<MonitorTable>) -> Self {
        Self {
            config: ClientConfig { tables, ..base },
            open: None,
        }
    }

    pub(crate) async fn connect(&mut self) -> Client {
        if let Some((client, _)) = &self.open {
            return client.clone();
        }
        let client = Client::connect(self.config.clone());
        let mut status = client.watch();
        drop(
            tokio::time::timeout(
                CONNECT_TIMEOUT,
                status.wait_for(|now| now.connection.is_synced()),
            )
            .await,
        );
        self.open.insert((client, status)).0.clone()
    }

    pub(crate) async fn changed(&mut self) -> Option<()> {
        self.open.as_mut()?.1.changed().await.ok()
    }

    pub(crate) fn close(&mut self) {
        self.open = None;
    }

    /// A session for [`Self::pods`].
    pub(crate) fn of_pods(sources: &Sources) -> Result<Self> {
        let is_pod = Condition::includes("external_ids", Datum::map([(COMPONENT, "pods")]));
        let table = MonitorTable::new(SWITCH_PORT, &["name", "addresses", "external_ids"]);
        let north = crate::databases::north(&sources.settings, &sources.node)?;
        Ok(Self::new(north, vec![table.or(is_pod)]))
    }

    /// The addresses of a network's pods on this node.
    pub(crate) fn pods(&self, network: &NetworkName) -> Result<Stations> {
        let read = |replica: &Replica| {
            let mut stations = Stations::new();
            for row in replica.table(SWITCH_PORT)?.values() {
                if ports::primary(row)?.is_some_and(|(_, own)| own == *network) {
                    for entry in row.get::<Vec<&str>>("addresses")? {
                        let mut words = entry.split(' ');
                        let mac = words.next().and_then(|word| word.parse().ok());
                        stations.extend(mac.map(|mac| (mac, words.flat_map(str::parse).collect())));
                    }
                }
            }
            Ok(stations)
        };
        let session = self.open.as_ref();
        session
            .and_then(|(client, _)| client.with_replica(read))
            .context("the Northbound database is not connected")?
    }
}
