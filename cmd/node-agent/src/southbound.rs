//! Verifies that noverlay's port groups and address sets are in the Southbound database.
//!
//! `sb_cfg` only shows that ovn-northd has run. If its incremental processing loses a row, the ACLs that name the row match
//! nothing, and a policy is not enforced.

mod compare;
mod repair;

use std::path::PathBuf;
use std::time::Duration;

use agent_core::{COMPONENT, sequence};
use anyhow::Context;
use daemon::Daemon;
use ovsdb::{Client, ClientConfig, Condition, Connection, Datum, Function, MonitorTable, Status};
use prometheus::IntCounter;
use telemetry::{Chain, WarnOnce};
use tokio::sync::watch;

use self::compare::{BINDING, DATAPATH, Differences, GROUP, PORT, SET};
use crate::sources::{Mode, Sources};
use crate::{appctl, databases};

/// The time for ovn-northd to accept a command. It has just finished its work.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);

/// A shorter loss of a database is not logged.
const OUTAGE: Duration = Duration::from_secs(30);
const UNCHECKED: &str =
    "cannot verify that the Southbound database has noverlay's port groups and address sets";

/// Starts the comparison. The receiver has the description of a difference that lasts.
pub(crate) fn start(
    daemon: &mut Daemon,
    sources: &Sources,
) -> anyhow::Result<watch::Receiver<Option<String>>> {
    let recomputes = IntCounter::new(
        "noverlay_ovn_recomputes_total",
        "Recomputes of ovn-northd that the node-agent requested, because a Southbound port group or address set differed",
    )?;
    let registered = daemon.registry.register(Box::new(recomputes.clone()));
    registered.context("cannot register metrics")?;
    let (report, reported) = watch::channel(None);
    let settings = &sources.settings;
    let directory = appctl::run_directory(&settings.ovn_north.address);
    let is_shared = matches!(sources.mode, Mode::Adopt { .. });
    let south = match &directory {
        _ if !is_shared => databases::south(settings)?,
        Some(directory) => databases::south_in(directory)?,
        None => {
            tracing::warn!("{UNCHECKED}: [ovnnorth] address is not a Unix socket");
            return Ok(reported);
        }
    };
    let north = databases::north(settings, &sources.node)?;
    let connect = |base, tables| Client::connect(ClientConfig { tables, ..base });
    let north = connect(north, north_tables(is_shared));
    let south = connect(south, south_tables(is_shared));
    let ovn = Databases {
        statuses: [north.watch(), south.watch()],
        north,
        south,
        is_shared,
        directory,
        recomputes,
        warned: WarnOnce::default(),
    };
    daemon.spawn_source("southbound", repair::run(ovn, report));
    Ok(reported)
}

/// In adopt mode, the databases are shared with OVN-Kubernetes, whose address sets can be large.
fn north_tables(is_shared: bool) -> Vec<MonitorTable> {
    let own = |table, members| {
        let markers = [model::nb::BESIDE, (COMPONENT, "fabric-guard")].into_iter();
        let has = |marker| Condition::includes("external_ids", Datum::map([marker]));
        let all = MonitorTable::new(table, &["name", members]);
        markers
            .filter(|_| is_shared)
            .map(has)
            .fold(all, MonitorTable::or)
    };
    vec![
        sequence::monitor(),
        own(GROUP, "ports"),
        own(SET, "addresses"),
        MonitorTable::new(PORT, &["name", "addresses", "dynamic_addresses"]).or(is_local()),
    ]
}

fn south_tables(is_shared: bool) -> Vec<MonitorTable> {
    let mut sets = MonitorTable::new(SET, &["name", "addresses"]);
    sets.conditions.extend(is_shared.then(no_set));
    vec![
        MonitorTable::new("SB_Global", &["nb_cfg"]),
        MonitorTable::new(GROUP, &["name", "ports"]),
        MonitorTable::new(BINDING, &["logical_port", "datapath"]).or(is_local()),
        MonitorTable::new(DATAPATH, &["tunnel_key"]),
        sets,
    ]
}

fn is_local() -> Condition {
    Condition::new("type", Function::NotEqual, "remote")
}

/// A table without conditions would be monitored as a whole.
fn no_set() -> Condition {
    Condition::equal("name", "")
}

struct Databases {
    north: Client,
    south: Client,
    statuses: [watch::Receiver<Status>; 2],
    is_shared: bool,
    /// The directory with ovn-northd's control socket, if it is local.
    directory: Option<PathBuf>,
    recomputes: IntCounter,
    warned: WarnOnce<()>,
}

impl repair::Ovn for Databases {
    fn differences(&mut self) -> Option<Differences> {
        for status in &mut self.statuses {
            let connection = status.borrow_and_update().connection.clone();
            if let Connection::Disconnected {
                since,
                error: Some(error),
            } = &connection
                && since.elapsed() > OUTAGE
            {
                self.warned
                    .warn((), format!("{UNCHECKED}: {}", Chain(&**error)));
            }
            connection.is_synced().then_some(())?;
        }
        let compared = self.north.with_replica(|north| {
            if self.is_shared {
                let names = compare::set_names(north).unwrap_or_default().into_iter();
                let named = names.map(|name| Condition::equal("name", name));
                let conditions = named.chain([no_set()]).collect();
                self.south.set_conditions([(SET.into(), conditions)].into());
            }
            self.south
                .with_replica_in_step(|south| compare::differences(north, south))
        })??;
        let warn = |error: &ovsdb::AccessError| {
            let message = format!("{UNCHECKED}: {}", Chain(error));
            self.warned.warn((), message);
        };
        compared.inspect_err(warn).ok()
    }

    async fn changed(&mut self) {
        let [north, south] = &mut self.statuses;
        tokio::select! {
            _ = north.changed() => {}
            _ = south.changed() => {}
        }
    }

    async fn processed(&mut self) {
        sequence::processed(&self.north, Some(&self.south)).await;
    }

    async fn recompute(&mut self) -> Result<(), String> {
        let directory = self.directory.as_deref();
        let directory = directory.ok_or("[ovnnorth] address is not a Unix socket")?;
        let call = appctl::call(directory, "ovn-northd", "inc-engine/recompute");
        let reply = tokio::time::timeout(COMMAND_TIMEOUT, call).await;
        let reply = reply.map_err(|_| format!("no answer within {COMMAND_TIMEOUT:?}"))?;
        reply.map_err(|error| format!("its control socket in {}: {error}", directory.display()))?;
        self.recomputes.inc();
        Ok(())
    }
}
