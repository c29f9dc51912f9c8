//! Watches the node's databases, ovn-northd, ovn-controller and the agent's own readiness.
//! In: database sessions, `/readyz`, route writes. Out: [`Health`] on change, a gauge, increments of `NB_Global.nb_cfg`.
//! Invariant: nothing is written to OVN unless routes change or a daemon stops answering (`liveness`).
//! Not here: the decision (`monitor`), NodeRoutes (`loops::api`).

mod daemons;
mod liveness;
pub(crate) mod monitor;

use std::sync::Arc;
use std::time::Duration;

use agent_core::sequence;
use anyhow::Context;
use daemon::Daemon;
use futures::FutureExt;
use ovn::progress::{self, Progress};
use ovsdb::{Client, ClientConfig, Connection, MonitorTable};
use prometheus::{IntGaugeVec, Opts};
use telemetry::Readiness;
use tokio::sync::{Notify, watch};
use tokio::time::MissedTickBehavior;

use self::daemons::Daemons;
pub(crate) use self::monitor::{AgentState, Database, Health, OvnState, Unready};
use self::monitor::{Monitor, Sample};
use crate::databases;
use crate::keys::ApiKey;
use crate::sources::{Mode, Sources};

/// A server that is silent for twice this time has lost its session.
const ECHO: Duration = Duration::from_secs(2);
/// Route writes within this time share one increment of `nb_cfg`, because each increment wakes ovn-northd and ovn-controller.
const GATHER: Duration = Duration::from_secs(1);

/// A lasting difference between the Northbound and Southbound rows.
type MissingRules = watch::Receiver<Option<String>>;

/// The two sessions with one database.
struct Sessions {
    /// The one that the loops use. It tolerates a long silence, because a reconnect reads all rows again.
    main: Client,
    /// One that monitors a single row, and notices a hung server within seconds.
    probe: Client,
}

impl Sessions {
    fn new(main: &Client, mut config: ClientConfig, table: MonitorTable) -> Self {
        config.tables = vec![table];
        config.probe_interval = ECHO;
        Self {
            main: main.clone(),
            probe: Client::connect(config),
        }
    }

    fn is_up(&self) -> bool {
        is_synced(&self.main) && is_synced(&self.probe)
    }

    /// A busy server accepts connections too, but does not answer.
    fn is_listening(&self) -> bool {
        !matches!(
            self.probe.watch().borrow().connection,
            Connection::Disconnected { .. }
        )
    }
}

fn is_synced(client: &Client) -> bool {
    client.watch().borrow().connection.is_synced()
}

fn read_progress(north: &Client) -> Option<Progress> {
    north.with_replica(progress::read)?.ok()?
}

fn has_ipsec(north: &Client) -> bool {
    let value = north.with_replica(|replica| {
        let row = replica.table("NB_Global").ok()?.values().next()?;
        row.get::<bool>("ipsec").ok()
    });
    value.flatten() == Some(true)
}

/// What is sampled.
struct Observer {
    north: Sessions,
    /// Absent in adopt mode.
    south: Option<Sessions>,
    switch: Sessions,
    readiness: Readiness,
    /// Absent without the pod network, where no traffic depends on the difference between slow and stuck.
    daemons: Option<Daemons>,
}

impl Observer {
    fn new(sources: &Sources, readiness: Readiness) -> anyhow::Result<Self> {
        let settings = &sources.settings;
        let north = databases::north(settings, &sources.node)?;
        let south = match &sources.mode {
            Mode::Build { south } => {
                let table = MonitorTable::new("SB_Global", &["nb_cfg"]);
                Some(Sessions::new(south, databases::south(settings)?, table))
            }
            Mode::Adopt { .. } => None,
        };
        let table = MonitorTable::new("Open_vSwitch", &["cur_cfg"]);
        let mut global = progress::monitor();
        global.columns.push("ipsec".into());
        let directory = crate::appctl::run_directory(&settings.ovn_north.address);
        let directory = directory.filter(|_| settings.pod_network.is_enabled());
        Ok(Self {
            daemons: directory.map(|ovn| Daemons::new(&ovn, &settings.ovs_rundir)),
            north: Sessions::new(&sources.north, north, global),
            south,
            switch: Sessions::new(&sources.switch, databases::switch(settings)?, table),
            readiness,
        })
    }

    fn sample(&self) -> Sample {
        let sessions = [
            (Database::Northbound, Some(&self.north)),
            (Database::Southbound, self.south.as_ref()),
            (Database::Switch, Some(&self.switch)),
        ];
        let mut sessions = sessions.into_iter();
        let are_listening = sessions
            .clone()
            .all(|(_, own)| own.is_none_or(Sessions::is_listening));
        let down = sessions.find(|(_, sessions)| sessions.is_some_and(|s| !s.is_up()));
        let missing = self.readiness.missing();
        let unready = (!missing.is_empty()).then(|| Unready {
            causes: self.readiness.causes(&missing),
            checks: missing,
        });
        Sample {
            down: down.map(|(database, _)| database),
            unready,
            faults: self.readiness.faults().current(),
            progress: read_progress(&self.north.probe),
            are_daemons_running: are_listening
                && self.daemons.as_ref().is_some_and(Daemons::are_running),
        }
    }
}

/// Starts the tasks. They publish to `sources.health` and request a report on each change.
pub(crate) fn start(
    daemon: &mut Daemon,
    sources: &Sources,
    missing_rules: MissingRules,
) -> anyhow::Result<()> {
    let options = Opts::new(
        "noverlay_ovn_stalled",
        "1 while ovn-northd or ovn-controller does not process the node-agent's writes",
    );
    let stalled = IntGaugeVec::new(options, &["component"])?;
    let registered = daemon.registry.register(Box::new(stalled.clone()));
    registered.context("cannot register metrics")?;
    let observer = Observer::new(sources, daemon.readiness.clone())?;
    let routes_written = Arc::clone(&sources.routes_written);
    let increments = increment_after_writes(observer.north.probe.clone(), routes_written);
    daemon.spawn_source("nb_cfg", increments);
    if let Some(directory) = crate::appctl::run_directory(&sources.settings.ovn_north.address) {
        let increment = Arc::clone(&sources.routes_written);
        daemon.spawn_source("ovn-liveness", liveness::run(directory, increment));
    }
    daemon.spawn_source(
        "health",
        observe(observer, missing_rules, sources.clone(), stalled),
    );
    Ok(())
}

async fn observe(
    observer: Observer,
    missing_rules: MissingRules,
    sources: Sources,
    stalled: IntGaugeVec,
) {
    let mut monitor = Monitor::default();
    let mut tick = tokio::time::interval(monitor::PERIOD);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tick.tick().await;
        let is_stopped = observer
            .daemons
            .as_ref()
            .is_some_and(Daemons::is_switch_stopped);
        let message =
            "ovs-vswitchd is not running, so new connections of this node's pods and Services fail";
        let message = monitor
            .has_lost_switch(is_stopped)
            .then(|| message.to_owned());
        agent_core::faults::report(
            observer.readiness.faults(),
            api::reports::host::SWITCH,
            message,
        );
        let health = Health {
            has_ipsec: has_ipsec(&observer.north.probe),
            missing_rules: missing_rules.borrow().clone(),
            conditions: observer.readiness.faults().conditions(),
            ..monitor.observe(observer.sample())
        };
        for (component, state) in [
            ("northd", OvnState::NorthdStalled),
            ("controller", OvnState::ControllerStalled),
        ] {
            let gauge = stalled.with_label_values(&[component]);
            gauge.set(i64::from(health.ovn == Some(state)));
        }
        if *sources.health.borrow() != health {
            let (agent, ovn) = (&health.agent, health.ovn);
            if health.is_ovn_stuck() {
                tracing::warn!(?agent, ?ovn, "OVN is not applying changes");
            } else if let Some(message) = &health.missing_rules {
                tracing::warn!("{message}");
            } else {
                tracing::info!(?agent, ?ovn, faults = ?health.faults, "the node's health changed");
            }
            sources.health.send_replace(health);
            sources.queues.api.enqueue(ApiKey::Report);
        }
    }
}

/// Increments `nb_cfg` after route writes, so that `sb_cfg` and `hv_cfg` show when OVN has applied them.
async fn increment_after_writes(north: Client, routes_written: Arc<Notify>) {
    loop {
        routes_written.notified().await;
        tokio::time::sleep(GATHER).await;
        // This increment also covers the writes during the pause.
        routes_written.notified().now_or_never();
        sequence::advance(&north).await;
    }
}
