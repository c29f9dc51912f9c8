//! The cluster-manager: makes the networks of ClusterUserDefinedNetworks, allocates node ids and subnets, runs the managed
//! fabric, turns RouteAdvertisements into FRRConfigurations.
//! In: the API server and one configuration file. Out: objects, conditions, events; only while this replica leads.
//! Invariant: followers keep their caches warm and write nothing; nothing is written when nothing changed.
//! Not here: decisions (`plan-cluster`), the API (`kube-edge`).
//!
//! ```text
//!  Node, Namespace, CUDN, NAD, RA, EgressIP, FRRConfiguration --caches--> World --plan--> diff --(leader?)--> apply
//!        '-- changed value --> enqueue(key) --> reconcile --^
//! ```

mod caches;
mod egress_health;
mod egress_watch;
mod key;
mod metrics;
mod node_relay;
mod policy_status;
mod reconcilers;
mod routes_ready;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, bail};
use daemon::crds;
use daemon::{Configuration, Daemon};
use kube_edge::events::Publisher;
use kube_edge::lease::Elector;
use kube_edge::{Leadership, Writer, connect, connect_gated};
use reconcile::{Timing, WorkQueue};
use settings::{OvnTopology, Settings};
use tokio::sync::watch;

use crate::caches::Caches;
use crate::metrics::Metrics;
use crate::reconcilers::{Clients, ClusterReconciler};
use crate::routes_ready::{Handle, RoutesReconciler};

/// Field manager of everything the cluster-manager writes, except the condition `RoutesReady`.
pub const FIELD_MANAGER: &str = "noverlay-cluster-manager";
/// Namespace and name of the leader's Lease.
pub const LEASE: (&str, &str) = ("noverlay-system", "noverlay-cluster-manager");

const EXAMPLES: &str = "\
Examples:
  cluster-manager --config /etc/noverlay/noverlay.conf --identity cluster-manager-0";

/// Command line.
#[derive(Debug, clap::Parser)]
#[command(
    name = "cluster-manager",
    about = "Generate FRRConfigurations from RouteAdvertisements and run the managed BGP fabric",
    after_help = EXAMPLES,
    version
)]
pub struct Arguments {
    /// Configuration file; TOML if the name ends in .toml, otherwise ovnkube.conf (gcfg) syntax.
    #[arg(long)]
    pub config: PathBuf,
    /// Unique name of this replica for leader election, usually the pod name.
    #[arg(long)]
    pub identity: String,
}

/// Runs the daemon until it is asked to stop.
///
/// # Errors
/// At start only: configuration, client, metrics address.
pub fn run(arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { config, identity } = arguments;
    daemon::run(
        &config,
        settings::Daemon::ClusterManager,
        |configuration| async move { serve(&identity, configuration, telemetry::ended()).await },
    )
}

/// Logs, in the background, the kinds and fields that this mode needs and the cluster lacks.
fn probe_crds(client: &kube::Client, settings: &Settings) {
    tokio::spawn(crds::probe(client.clone(), crds::needs::CLUSTER_MANAGER));
    if settings.ovn.topology != OvnTopology::Adopt {
        tokio::spawn(crds::probe(client.clone(), crds::needs::BUILD_MODE));
    }
}

/// Runs as `identity` until `ended` resolves.
///
/// # Errors
/// At start only: settings that are not built, client, metrics address; or when `ended` cannot be waited for.
pub async fn serve(
    identity: &str,
    configuration: impl Into<Configuration>,
    ended: impl Future<Output = std::io::Result<()>>,
) -> anyhow::Result<()> {
    let configuration = configuration.into();
    let settings = configuration.config().settings.clone();
    if let Some(conflict) = settings.ovn.conflict() {
        bail!(conflict);
    }
    let client = connect(settings.kubeconfig.as_deref()).await?;
    probe_crds(&client, &settings);
    let mut daemon = Daemon::new(&settings, &["caches", "first pass"]);
    let (readiness, stopped) = (daemon.readiness.clone(), daemon.stopped());
    readiness.set("route advertisements", true);
    let metrics = Metrics::new(&daemon.registry).context("cannot register metrics")?;

    let (queue, routes) = (WorkQueue::new(), Handle::default());
    let caches = Caches::start(&client, &settings, &queue, routes.queue.clone());
    let leadership = Leadership::new();
    let (give_back, given_back) = watch::channel(false);
    let elector = Elector::new(client.clone(), LEASE.0, LEASE.1, identity);
    let election = elector.run(leadership.clone(), given_back);
    daemon.spawn_loop("leader election", election);
    let terms = follow(leadership.clone(), queue.clone(), metrics.clone());
    daemon.spawn_source("leadership", terms);
    let gated = connect_gated(settings.kubeconfig.as_deref(), leadership.clone()).await?;
    let publisher = Publisher::new(gated.clone(), "noverlay-cluster-manager", identity);
    let (events, published) = publisher.queued(leadership.clone());

    let clients = (&client, gated.clone());
    let reports = RoutesReconciler::new(clients, &caches, &routes, &leadership, &metrics);
    reports.spawn(&mut daemon, &configuration.config());
    let relay = node_relay::run(gated.clone(), caches.nodes.clone(), leadership.clone());
    daemon.spawn_source("Node relay", relay);
    let writer = Writer::new(gated, FIELD_MANAGER).gated(leadership.clone());
    let writing = (&writer, &leadership);
    spawn_pod_network(&mut daemon, &configuration, &client, &caches, writing);
    let counted = metrics.clone();
    let clients = Clients {
        client,
        writer: writer.observed(move |kind, outcome| counted.wrote(kind, outcome)),
        events,
        leadership: leadership.clone(),
        queue: queue.clone(),
        readiness,
        metrics,
        routes_ready: routes,
    };
    let changed = followed(configuration.clone(), queue.clone());
    daemon.spawn_source("configuration watcher", changed);
    (daemon.tell_configuration(configuration.clone())).context("cannot register metrics")?;
    daemon.tell_watches().context("cannot register metrics")?;
    let reconcilers = ClusterReconciler::new(caches, configuration, clients);
    // No write begins once the daemon is asked to stop.
    daemon.spawn_loop(
        "leadership release",
        close_at_stop(leadership, stopped.clone()),
    );
    daemon.spawn_loop("objects", async move {
        reconcile::run(reconcilers, queue, Timing::default(), stopped).await;
        // What waits to be reported is reported, unless that takes long; then the lease goes back, or runs out by itself.
        drop(tokio::time::timeout(Duration::from_millis(500), published).await);
        give_back.send_replace(true);
    });
    daemon.run(ended).await.context("ending")
}

async fn close_at_stop(leadership: Leadership, mut stopped: watch::Receiver<bool>) {
    drop(stopped.wait_for(|ending| *ending).await);
    leadership.close();
}

fn spawn_pod_network(
    daemon: &mut Daemon,
    configuration: &Configuration,
    client: &kube::Client,
    caches: &Caches,
    (writer, leadership): (&Writer, &Leadership),
) {
    let settings = &*configuration.config();
    if settings.pod_network.network_policy || settings.pod_network.cni {
        policy_status::spawn(
            daemon,
            client,
            &caches.installed,
            writer.clone(),
            leadership.clone(),
            settings,
        );
    }
}

/// Another configuration may be another plan of everything.
async fn followed(mut configuration: Configuration, queue: WorkQueue<key::Key>) {
    loop {
        configuration.changed().await;
        queue.resync();
    }
}

/// A new leader looks at everything once; one that no longer leads tells nothing any more. Of an end that was over before this
/// woke the new term tells: passes came to nothing meanwhile.
async fn follow(leadership: Leadership, queue: WorkQueue<key::Key>, metrics: Metrics) {
    let mut term = None;
    loop {
        term = leadership.changed(term).await;
        tracing::info!(leads = term.is_some(), term, "leadership changed");
        metrics.leader.set(i64::from(term.is_some()));
        if term.is_some() {
            queue.resync();
        } else {
            metrics.follows();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use reconcile::{Action, Reconciler};
    use std::sync::{Arc, Mutex};
    use tokio::time::Instant;

    /// Counts sweeps.
    struct Sweeps(Arc<Mutex<usize>>);

    impl Reconciler for Sweeps {
        type Key = key::Key;

        async fn keys(&mut self) -> Option<Vec<key::Key>> {
            *self.0.lock().unwrap() += 1;
            Some(Vec::new())
        }

        async fn reconcile(&mut self, _: &key::Key) -> Action {
            Action::Done
        }
    }

    #[tokio::test]
    async fn an_end_of_leading_that_was_over_at_once_has_everything_looked_at_again() {
        let (leadership, queue) = (Leadership::new(), WorkQueue::new());
        let metrics = Metrics::new(&prometheus::Registry::new()).unwrap();
        let sweeps = Arc::new(Mutex::new(0));
        let reconcilers = Sweeps(Arc::clone(&sweeps));
        let (_stop, stopped) = watch::channel(false);
        // One thread: nothing else runs until this test waits.
        let _loop = tokio::spawn(reconcile::run(
            reconcilers,
            queue.clone(),
            Timing::default(),
            stopped,
        ));
        let _follow = tokio::spawn(follow(leadership.clone(), queue, metrics.clone()));
        let idle = async || {
            for _ in 0..50 {
                tokio::task::yield_now().await;
            }
        };
        idle().await;
        assert_eq!(*sweeps.lock().unwrap(), 1, "at the start");
        leadership.renewed(Instant::now());
        idle().await;
        assert_eq!(*sweeps.lock().unwrap(), 2, "it leads");
        leadership.renewed(Instant::now());
        idle().await;
        assert_eq!(*sweeps.lock().unwrap(), 2, "the same term");
        leadership.lost();
        leadership.renewed(Instant::now());
        idle().await;
        assert_eq!(*sweeps.lock().unwrap(), 3, "another term");
        // Whoever reconciles finds only then that the term before is over.
        metrics.follows();
        assert_eq!(metrics.leader.get(), 1, "it leads");
        leadership.lost();
        idle().await;
        assert_eq!(metrics.leader.get(), 0);
    }
}
