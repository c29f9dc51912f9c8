//! Starts the node-agent's reconcile loops.
//! In: the shared sources and the plan. Out: tasks of the daemon, and receivers for their reports.
//! Invariant: each loop has its own queue and pace. Not here: which loops a mode needs (`serve`).

use std::sync::Arc;
use std::time::Duration;

use agent_core::reuse::Reuse;
use anyhow::Context;
use daemon::Daemon;
use model::NodeName;
use ovsdb::Client;
use plan_node::paths::Paths;
use reconcile::{Pace, Timing};
use tokio::sync::watch;

use crate::PlannedReceiver;
use crate::feedback::Feedback;
use crate::host_isolation::HostIsolation;
use crate::importing::{self, FrrProbe};
use crate::keys::ApiKey;
use crate::loops::api::{ApiReconciler, Inputs};
use crate::loops::bridge::BridgeReconciler;
use crate::loops::filter::FilterReconciler;
use crate::loops::import::{ImportReconciler, Reports, Shared};
use crate::loops::north::NorthReconciler;
use crate::loops::port::PortReconciler;
use crate::loops::south::SouthReconciler;
use crate::loops::steering::SteeringReconciler;
use crate::metrics::PathMetrics;
use crate::paths::{PathReport, Pathfinder};
use crate::planned::Blocked;
use crate::sources::Sources;

pub(crate) fn bridge(daemon: &mut Daemon, sources: &Sources, planned: PlannedReceiver) {
    let work = reconcile::run(
        BridgeReconciler::new(
            planned,
            &sources.settings,
            sources.metrics.clone(),
            daemon.readiness.clone(),
        ),
        sources.queues.bridge.clone(),
        timing(20, 50, 1000),
        daemon.stopped(),
    );
    daemon.spawn_loop("bridge", work);
}

/// Starts the Northbound loop, which reports the networks whose rows cannot be written.
pub(crate) fn north(
    daemon: &mut Daemon,
    sources: &Sources,
    planned: PlannedReceiver,
    tell: watch::Sender<Blocked>,
) -> anyhow::Result<()> {
    let address = crate::databases::north(&sources.settings, &sources.node)?;
    let topology = NorthReconciler::new(
        planned,
        sources.node.clone(),
        (sources.north.clone(), Reuse::new(&address)),
        sources.queues.clone(),
        &sources.metrics,
        (daemon.readiness.clone(), tell, sources.facts.clone()),
    );
    let topology = topology.telling(sources.feedback());
    let queue = sources.queues.north.clone();
    let work = reconcile::run(topology, queue, timing(100, 200, 10_000), daemon.stopped());
    daemon.spawn_loop("OVN", work);
    Ok(())
}

pub(crate) fn south(
    daemon: &mut Daemon,
    sources: &Sources,
    planned: PlannedReceiver,
    south: Client,
) {
    let tunnels = SouthReconciler::new(
        planned,
        south,
        sources.metrics.transactions.clone(),
        daemon.readiness.clone(),
    );
    let queue = sources.queues.south.clone();
    let work = reconcile::run(tunnels, queue, timing(100, 200, 10_000), daemon.stopped());
    daemon.spawn_loop("tunnels", work);
}

pub(crate) fn port(
    daemon: &mut Daemon,
    sources: &Sources,
    planned: PlannedReceiver,
    isolation: HostIsolation,
) {
    let ports = PortReconciler::new(
        planned,
        sources.switch.clone(),
        sources.refused_vrfs.clone(),
        isolation,
        sources.metrics.transactions.clone(),
        daemon.readiness.clone(),
    );
    let queue = sources.queues.port.clone();
    let work = reconcile::run(ports, queue, timing(100, 200, 10_000), daemon.stopped());
    daemon.spawn_loop("port", work);
}

pub(crate) fn steering(
    daemon: &mut Daemon,
    sources: &Sources,
    planned: PlannedReceiver,
    feedback: Feedback,
) {
    let steering = SteeringReconciler::new(planned, feedback, daemon.readiness.clone());
    let queue = sources.queues.port.clone();
    let work = reconcile::run(steering, queue, timing(100, 200, 10_000), daemon.stopped());
    daemon.spawn_loop("rules", work);
}

pub(crate) fn filter(
    daemon: &mut Daemon,
    sources: &Sources,
    planned: PlannedReceiver,
    isolation: Option<HostIsolation>,
) {
    let feedback = sources.feedback();
    let filter = FilterReconciler::new(planned, feedback, isolation, daemon.readiness.clone());
    let queue = sources.queues.filter.clone();
    let work = reconcile::run(filter, queue, timing(100, 200, 10_000), daemon.stopped());
    daemon.spawn_loop("filter", work);
}

/// Starts the route imports, and returns their reports.
pub(crate) fn import(
    daemon: &mut Daemon,
    sources: &Sources,
    planned: PlannedReceiver,
) -> watch::Receiver<Reports> {
    let (tell, reports) = watch::channel(Reports::new());
    let frr = sources.frr();
    let queue = sources.queues.import.clone();
    let probe = FrrProbe::start(frr, move || queue.resync());
    let access = probe.report_access(
        sources.metrics.frr_reachable.clone(),
        sources.settings.frr.vty_socket.clone(),
        sources.is_beside(),
    );
    daemon.spawn_source("FRR access", access);
    let shared = Shared {
        planned,
        node: sources.node.clone(),
        configuration: sources.configuration.clone(),
        north: sources.north.clone(),
        events: Arc::clone(&sources.events),
        probe,
        queues: sources.queues.clone(),
        metrics: sources.metrics.clone(),
        registry: daemon.registry.clone(),
        feedback: sources.feedback(),
        routes_written: Arc::clone(&sources.routes_written),
    };
    let work = reconcile::run(
        ImportReconciler::new(shared, daemon.readiness.clone(), tell),
        sources.queues.import.clone(),
        importing::TIMING,
        daemon.stopped(),
    );
    daemon.spawn_loop("import", work);
    reports
}

/// Starts the path MTU probes, and returns their results.
pub(crate) fn paths(
    daemon: &mut Daemon,
    sources: &Sources,
    paths: watch::Receiver<Option<Paths>>,
) -> anyhow::Result<watch::Receiver<PathReport>> {
    let (tell, report) = watch::channel(PathReport::default());
    let queue = sources.queues.api.clone();
    let metrics = PathMetrics::new(&daemon.registry).context("cannot register metrics")?;
    let pathfinder = Pathfinder {
        node: sources.node.clone(),
        interval: sources.settings.mtu_probe_interval,
        paths,
        metrics,
        tell,
        changed: move || queue.enqueue(ApiKey::Report),
    };
    daemon.spawn_source("path MTU", pathfinder.run_with(sources.probes.subscribe()));
    Ok(report)
}

/// Starts the loop that writes to the API server, and the heartbeat that depends on it.
pub(crate) fn api(daemon: &mut Daemon, kube: kube::Client, node: NodeName, inputs: Inputs) {
    let queue = inputs.queue.clone();
    let api = ApiReconciler::new(kube, node, inputs);
    daemon.spawn_source("heartbeat", api.heartbeat());
    let work = reconcile::run(api, queue, timing(1000, 500, 30_000), daemon.stopped());
    daemon.spawn_loop("API", work);
}

/// Milliseconds: between two passes of a key, first retry, longest retry.
fn timing(rest: u64, first: u64, most: u64) -> Timing {
    Timing {
        pace: Pace::Fixed(Duration::from_millis(rest)),
        retry_first: Duration::from_millis(first),
        retry_most: Duration::from_millis(most),
        sweep: agent_core::resync::PERIOD,
        ..Timing::default()
    }
}
