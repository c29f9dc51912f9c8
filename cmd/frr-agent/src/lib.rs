//! The frr-agent: does frr-k8s's work on one node, where frr-k8s is not installed.
//! In: the FRRConfigurations that select the node. Out: FRR runs what they say; FRRNodeState and BGPSessionState tell it.
//! Invariant: the last good configuration stays on any failure; nothing is reloaded when text and daemons are the same.
//! Not here: merge and text (`frr`), FRR itself (`frr-edge`).
//!
//! ```text
//!  FRRConfiguration, Node, Secret --caches--> merge -> without self -> render --does FRR hold it?--> check, file, reload
//!  FRR's sockets, running config  --enqueue------^                                                         | what came of it
//!                                                     FRRNodeState <--report--<running config>----------'
//!  sessions (JSON) -> BGPSessionState
//! ```

mod api_server;
mod applier;
mod beside;
mod bootstrap;
mod caches;
mod compat;
mod configuration;
mod egress;
mod key;
mod liveness;
mod lost_routes;
mod merged;
mod metrics;
mod mgmtd;
mod node_state;
mod report;
mod secrets;
mod sessions;
mod shutdown;
mod sources;
mod waiting_sessions;

use std::future::Future;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use daemon::Daemon;
use daemon::crds;
use frr_edge::Frr;
use kube_edge::heartbeat::{Heartbeat, Written};
use kube_edge::{Cache, Writer, connect};
use model::{NodeName, ObjectKey};
use reconcile::{Timing, WorkQueue};
use settings::Settings;
use telemetry::Readiness;
use tokio::sync::watch;
use tokio::time::Instant;

pub use crate::api_server::hold_api_server_address;
use crate::beside::Beside;
pub use crate::bootstrap::save_bootstrap;
use crate::caches::{Caches, State, watch_state};
pub use crate::compat::*;
use crate::configuration::ConfigurationReconciler;
use crate::key::{Configuration, Queues, Sessions};
use crate::liveness::Hung;
use crate::metrics::Metrics;
use crate::report::{Board, ReportReconciler};
use crate::sessions::SessionReconciler;

/// Field manager of everything the frr-agent writes.
pub const FIELD_MANAGER: &str = "noverlay-frr-agent";

const EXAMPLES: &str = "\
Examples:
  frr-agent --config /etc/noverlay/noverlay.conf --node worker-1";

/// Command line.
#[derive(Debug, clap::Parser)]
#[command(
    name = "frr-agent",
    about = "Apply FRRConfigurations to FRR on one node and report its BGP sessions",
    after_help = EXAMPLES,
    version
)]
pub struct Arguments {
    /// Configuration file; TOML if the name ends in .toml, otherwise ovnkube.conf (gcfg) syntax.
    #[arg(long)]
    pub config: PathBuf,
    /// Name of this node's Node object.
    #[arg(long)]
    pub node: String,
}

/// What the agent starts with.
#[non_exhaustive]
pub struct Inputs<'a> {
    /// The name of this node's Node object.
    pub node: &'a str,
    /// The configuration.
    pub configuration: daemon::Configuration,
    /// FRRConfigurations that also apply while this file exists. An invalid file is logged and reported in FRRNodeState.
    pub bootstrap_file: Option<PathBuf>,
}

impl<'a> Inputs<'a> {
    /// Without a bootstrap file.
    pub fn new(node: &'a str, configuration: impl Into<daemon::Configuration>) -> Self {
        Self {
            node,
            configuration: configuration.into(),
            bootstrap_file: None,
        }
    }
}

/// Serves one node until `ended`.
///
/// # Errors
/// At start only: client, metrics address, frr-k8s on the same node.
pub async fn run_until(
    inputs: Inputs<'_>,
    ended: impl Future<Output = std::io::Result<()>>,
) -> anyhow::Result<()> {
    let (node, configuration) = (inputs.node, inputs.configuration);
    let settings = configuration.config().settings.clone();
    let client = connect(settings.kubeconfig.as_deref()).await?;
    beside::refuse(&client, node).await?;
    tokio::spawn(crds::probe(client.clone(), crds::needs::FRR_AGENT));
    let mut daemon = Daemon::new(&settings, &["caches", "first pass"]);
    let metrics = Metrics::new(&daemon.registry).context("cannot register metrics")?;
    (daemon.tell_configuration(configuration)).context("cannot register metrics")?;
    daemon.tell_watches().context("cannot register metrics")?;
    let readiness = daemon.readiness.clone();
    let shared = Shared::start(client, node, settings, metrics, readiness);
    spawn_tasks(&mut daemon, shared, inputs.bootstrap_file);
    // Neither a reload under way nor an API server is waited for longer than the loops are.
    daemon.run(ended).await.context("ending")
}

/// What the loops have in common.
struct Shared {
    node: NodeName,
    client: kube::Client,
    writer: Writer,
    /// Of FRRConfigurations, Secrets and BGPSessionStates.
    namespace: String,
    caches: Caches,
    state: Cache<State>,
    beside: Beside,
    frr: Frr,
    mgmtd: mgmtd::Access,
    board: Board,
    egress: egress::Confirmation,
    hung: watch::Sender<Hung>,
    /// Whether FRRNodeState is up to date.
    state_written: Written,
    /// Whether the BGPSessionStates are up to date.
    sessions_written: Written,
    queues: Queues,
    metrics: Metrics,
    readiness: Readiness,
}

impl Shared {
    /// Begins to watch what more than one loop reads.
    fn start(
        client: kube::Client,
        node: &str,
        settings: Settings,
        metrics: Metrics,
        readiness: Readiness,
    ) -> Self {
        let frr = Frr {
            reload_tool: settings.frr.reload_tool,
            reload_timeout: settings.frr.reload_timeout,
            ..Frr::new(settings.frr.vty_socket, settings.frr.config_file)
        };
        let node = NodeName::from(node);
        let namespace = settings.managed.frr_namespace;
        let queues = Queues::default();
        let api = (&client, &kube_edge::Installed::start(&client));
        let caches = Caches::start(api, &namespace, node.as_str(), &queues.configuration);
        let state = watch_state(api, node.as_str(), queues.reports.clone());
        Self {
            beside: Beside::new(node.clone(), state.clone()),
            writer: Writer::new(client.clone(), FIELD_MANAGER),
            node,
            client,
            namespace,
            caches,
            state,
            frr,
            mgmtd: mgmtd::Access::default(),
            board: Board::default(),
            egress: egress::Confirmation::default(),
            hung: watch::Sender::default(),
            state_written: Written::default(),
            sessions_written: Written::default(),
            queues,
            metrics,
            readiness,
        }
    }
}

/// Starts the loops, and what looks at FRR for them.
fn spawn_tasks(daemon: &mut Daemon, shared: Shared, bootstrap_file: Option<PathBuf>) {
    let bootstrap_file = bootstrap_file.map(bootstrap::File::new);
    let configuration = ConfigurationReconciler::new(&shared, bootstrap_file.clone());
    if let Some(file) = bootstrap_file {
        let queue = shared.queues.configuration.clone();
        daemon.spawn_source("the bootstrap file", file.watch(queue));
    }
    let report = ReportReconciler::new(&shared);
    let sessions = SessionReconciler::new(&shared);
    let marker = shutdown::keep_marker(
        shared.frr.vty_socket.clone(),
        shared.caches.is_shutting_down.clone(),
    );
    daemon.spawn_source("node shutdown", marker);
    daemon.spawn_source("heartbeat", heartbeat(&shared));
    let (frr, queues) = (shared.frr, shared.queues);
    let checks = shared.egress.run(
        shared.client,
        shared.caches.sources,
        queues.configuration.clone(),
    );
    daemon.spawn_source("egress addresses", checks);
    let waiting = waiting_sessions::Monitor {
        frr: frr.clone(),
        reloads: shared.mgmtd.clone(),
        owner: shared.beside.clone(),
    };
    daemon.spawn_source("waiting sessions", waiting.run(PROBE));
    let routes = lost_routes::Monitor {
        frr: frr.clone(),
        reloads: shared.mgmtd.clone(),
        owner: shared.beside,
        gauge: shared.metrics.lost_routes.clone(),
    };
    daemon.spawn_source("zebra's routes", routes.run(pause_after));
    let followed = follow_daemons(frr.clone(), shared.metrics, queues.clone());
    daemon.spawn_source("FRR's daemons", followed);
    let followed = liveness::run(frr.clone(), shared.hung, queues.clone());
    daemon.spawn_source("FRR's responsiveness", followed);
    let followed = follow_running(frr, shared.mgmtd, queues.configuration.clone());
    daemon.spawn_source("FRR's configuration", followed);
    let stopped = daemon.stopped();
    let prompt = Timing {
        retry_first: Duration::from_millis(500),
        ..Timing::default()
    };
    let timing = Timing {
        gather: Duration::from_millis(300),
        gather_most: Duration::from_secs(3),
        ..prompt
    };
    let work = reconcile::run(configuration, queues.configuration, timing, stopped.clone());
    daemon.spawn_loop("configuration", work);
    let work = reconcile::run(report, queues.reports, prompt, stopped.clone());
    daemon.spawn_loop("reports", work);
    let work = reconcile::run(sessions, queues.sessions, Timing::default(), stopped);
    daemon.spawn_loop("sessions", work);
}

/// Renews the agent's Lease while both reports are up to date.
fn heartbeat(shared: &Shared) -> impl Future<Output = ()> + Send + use<> {
    let (client, node) = (shared.client.clone(), shared.node.as_str());
    let heartbeat = Heartbeat::new(client, FIELD_MANAGER, api::heartbeat::FRR_AGENT, node);
    let (nodes, key) = (shared.caches.node.clone(), ObjectKey::new("", node));
    let reports = [&shared.state_written, &shared.sessions_written].map(Written::clone);
    heartbeat.run(move || {
        let node = nodes.get(&key)?;
        reports.iter().all(Written::get).then_some(node.uid)
    })
}

/// How often the daemons' sockets are looked at, and their sessions (each second time).
const PACE: Duration = Duration::from_millis(500);
/// How often is looked whether FRR runs what was loaded, and whether a daemon that cannot be asked can be again; more seldom where reading it costs more than a 200th of that.
const PROBE: Duration = Duration::from_secs(5);
/// The longest pause between two comparisons of the running configuration, however slow the last one was.
const PROBE_MOST: Duration = Duration::from_secs(60);

/// Looks whether FRR's daemons are new or gone, and has their sessions looked at.
async fn follow_daemons(frr: Frr, metrics: Metrics, queues: Queues) {
    let mut daemons = frr.daemons();
    let mut alive = [Some(true); 3];
    let mut tick = tokio::time::interval(PACE);
    tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    for count in 0_u64.. {
        tick.tick().await;
        metrics.tick();
        let now = frr.daemons();
        let are_others = now != daemons;
        if are_others {
            tracing::info!(before = daemons, now, "FRR's daemons have changed");
            daemons = now;
        }
        // A new daemon is seen to run before a pass is asked for: else one that dies right after that pass would look unchanged.
        if are_others || count % 2 == 0 {
            queues.sessions.enqueue(Sessions);
            let now = runs(&frr).await;
            if now != alive {
                let [zebra, bgpd, bfdd] = now;
                tracing::info!(zebra, bgpd, bfdd, "FRR stopped or started");
            }
            if are_others || now != alive {
                queues.configuration.enqueue(Configuration);
            }
            alive = now;
        }
    }
}

/// Whether zebra, bgpd and bfdd run; `None` where that cannot be found out.
async fn runs(frr: &Frr) -> [Option<bool>; 3] {
    let runs = async |daemon| frr.runs(daemon).await.ok();
    [runs("zebra").await, runs("bgpd").await, runs("bfdd").await]
}

/// The pause after reading the running configuration took this long.
fn pause_after(reading: Duration) -> Duration {
    (reading * 200).clamp(PROBE, PROBE_MOST)
}

/// Looks whether somebody reconfigures FRR, and whether a daemon answers no more, or again. One that is slow to answer delays
/// only reloads.
async fn follow_running(frr: Frr, mgmtd: mgmtd::Access, configuration: WorkQueue<Configuration>) {
    let mut before = None;
    let mut pause = PROBE;
    loop {
        tokio::time::sleep(pause).await;
        let query = mgmtd.query().await;
        let begun = Instant::now();
        // A change of ours looks like any other: the pass compares with what it loaded, and does nothing.
        let running = frr.running().await;
        drop(query);
        pause = if running.silent.is_empty() {
            pause_after(begun.elapsed())
        } else {
            PROBE
        };
        let silent: Vec<String> = running.silent.into_keys().collect();
        // A manual change that is repeated right after its repair gives the same digests as the last reading.
        let now = (running.digests, silent, frr.loaded_at());
        // The first reading may already include a manual change.
        if before.replace(now.clone()) != Some(now) {
            configuration.enqueue(Configuration);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_answer_delays_the_next_comparison_by_a_minute_at_most() {
        for (milliseconds, seconds) in [(1, 5), (100, 20), (4000, 60)] {
            let pause = pause_after(Duration::from_millis(milliseconds));
            assert_eq!(pause, Duration::from_secs(seconds));
        }
    }
}
