//! The loop that writes the condition `RoutesReady`. It is separate from the main loop, whose passes can take many seconds.
//! In: the main loop's targets, Nodes, NodeRoutes and heartbeats. Out: that condition, under its own field manager, `marks` and `availability`.
//! Invariant: rounds of writes are at least a second apart, and a quiet cluster causes none.
//! Not here: what the condition says (`plan_cluster::routes_ready`).

mod availability;
mod forwarding;
pub(crate) mod heartbeats;
mod marks;
mod reports;
mod stored;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use api::node_routes::NodeRoutes;
use daemon::Daemon;
use futures::StreamExt;
use kube_edge::leadership::Term;
use kube_edge::{Cache, Leadership, Writer, untyped};
use model::intent::Condition;
use model::node::Node;
use model::{NodeName, ObjectKey};
use plan_cluster::routes_ready::pacing::Turns;
use plan_cluster::routes_ready::{self, Evaluator, Member, Object, Targets};
use reconcile::{Action, Pace, Reconciler, Timing, WorkQueue};
use settings::{Config, OvnTopology};
use telemetry::Chain;
use tokio::sync::watch;

use crate::caches::{Caches, Generations, Planned};
use crate::metrics::Metrics;
use availability::Availability;
use heartbeats::Heartbeats;
use marks::Marks;
use stored::{Conditions, Update};

/// Differs from the main loop's, so that neither loop's apply removes the other's conditions.
const FIELD_MANAGER: &str = "noverlay-routes-ready";

const TIMING: Timing = Timing {
    pace: Pace::Fixed(Duration::from_secs(1)),
    gather: Duration::from_millis(100),
    gather_most: Duration::from_millis(100),
    sweep: Duration::from_secs(300),
    retry_first: Duration::from_secs(1),
    retry_most: Duration::from_secs(10),
};
const CONCURRENT_WRITES: usize = 8;

/// What the main loop derived from the objects' specs.
#[derive(Debug)]
pub(crate) struct Assignment {
    /// It is void in any other term of leadership.
    pub(crate) term: Option<Term>,
    pub(crate) targets: Targets,
    pub(crate) generations: Arc<Generations>,
}

impl Assignment {
    fn planned(&self, object: &Object) -> Option<&Planned> {
        match object {
            Object::Network(name) => self.generations.networks.get(name),
            Object::Advertisement(name) => self.generations.advertisements.get(name),
        }
    }
}

/// How others talk to the loop.
#[derive(Debug, Clone, Default)]
pub(crate) struct Handle {
    pub(crate) queue: WorkQueue<()>,
    assignment: watch::Sender<Option<Arc<Assignment>>>,
}

impl Handle {
    pub(crate) fn assign(&self, assignment: Assignment) {
        self.assignment.send_replace(Some(Arc::new(assignment)));
        self.queue.enqueue(());
    }
}

/// The loop's state.
pub(crate) struct RoutesReconciler {
    handle: Handle,
    nodes: Cache<crate::caches::NodeEntry>,
    reports: Cache<reports::Cached>,
    heartbeats: Heartbeats,
    /// Only in adopt mode.
    marks: Option<Marks>,
    /// Only with noverlay's CNI plugin.
    availability: Option<Availability>,
    conditions: Conditions,
    evaluator: Evaluator,
    turns: Turns,
    writer: Writer,
    leadership: Leadership,
    metrics: Metrics,
}

impl RoutesReconciler {
    /// Starts the watches. `gated` is the client for writes.
    pub(crate) fn new(
        (client, gated): (&kube::Client, kube::Client),
        caches: &Caches,
        handle: &Handle,
        leadership: &Leadership,
        metrics: &Metrics,
    ) -> Self {
        let (queue, counted) = (handle.queue.clone(), metrics.clone());
        let writer = Writer::new(gated, FIELD_MANAGER).gated(leadership.clone());
        Self {
            nodes: caches.nodes.clone(),
            heartbeats: Heartbeats::start(client, &queue),
            marks: None,
            availability: None,
            conditions: Conditions::start(client, &caches.installed, &queue, caches.udns.is_some()),
            reports: caches.installed.watch(
                untyped::<NodeRoutes>(client.clone(), None),
                None,
                reports::cached,
                move |_| queue.enqueue(()),
            ),
            evaluator: Evaluator::default(),
            turns: Turns::default(),
            writer: writer.observed(move |kind, outcome| counted.wrote(kind, outcome)),
            handle: handle.clone(),
            leadership: leadership.clone(),
            metrics: metrics.clone(),
        }
    }

    async fn mark_nodes(&mut self) {
        let is_due = self.leadership.may_write() && self.nodes.ready();
        let Some(marks) = self.marks.as_mut().filter(|_| is_due) else {
            return;
        };
        let Some(mut silent) = self.heartbeats.silent_nodes() else {
            return;
        };
        // After a downgrade, a Lease can outlive the last agent that renewed it.
        silent.retain(|node| {
            let report = self.reports.get(&ObjectKey::new("", node.as_str()));
            report.is_none_or(|report| !report.value.is_older)
        });
        if marks.pass(&self.nodes, &silent, &self.writer).await {
            self.handle.queue.enqueue(());
        }
    }

    async fn update_availability(&mut self) {
        let is_due = self.leadership.may_write()
            && self.nodes.ready()
            && (self.reports.ready() || self.reports.refused().is_some());
        if let Some(availability) = self.availability.as_mut().filter(|_| is_due)
            && availability
                .pass(&self.nodes, &self.reports, &self.writer)
                .await
        {
            self.handle.queue.enqueue(());
        }
    }

    /// Runs the loop until the daemon stops. In adopt mode, it also marks the Nodes.
    pub(crate) fn spawn(mut self, daemon: &mut Daemon, settings: &Config) {
        self.availability = settings
            .pod_network
            .cni
            .then(|| Availability::new(settings.hosts.migrate));
        self.marks = (settings.ovn.topology == OvnTopology::Adopt).then(Marks::new);
        let (queue, stopped) = (self.handle.queue.clone(), daemon.stopped());
        daemon.spawn_loop("routes ready", reconcile::run(self, queue, TIMING, stopped));
    }

    /// The condition of each target, or `None` while the reports are still being listed.
    fn evaluate(&mut self, targets: &Targets) -> Option<BTreeMap<Object, Condition>> {
        let refusals = [
            ("NodeRoutes", self.reports.refused()),
            ("Leases", self.heartbeats.refused()),
        ];
        let mut refusals = refusals.into_iter();
        if let Some((kind, code)) = refusals.find_map(|(kind, code)| Some((kind, code?))) {
            let unknown = routes_ready::unknown(format!(
                "the cluster-manager cannot watch {kind} (HTTP {code}); apply this version's CRDs and roles"
            ));
            let objects = targets.objects.keys();
            return Some(objects.map(|o| (o.clone(), unknown.clone())).collect());
        }
        let silent = self.heartbeats.silent_nodes()?;
        let members = self
            .reports
            .ready()
            .then(|| self.members(targets, &silent))?;
        let evaluator = &mut self.evaluator;
        Some(tokio::task::block_in_place(|| {
            evaluator.conditions(targets, &members)
        }))
    }

    fn members(&self, targets: &Targets, silent: &BTreeSet<NodeName>) -> Vec<Member> {
        let member = |key: &ObjectKey, node: &Node| {
            let cached = self.reports.with(|all| Some(all.get(key)?.value.clone()));
            let is_older = cached.as_ref().is_some_and(|cached| cached.is_older);
            Member {
                name: node.name.clone(),
                subnets: node.subnets.known().cloned().unwrap_or_default(),
                needs_subnets: targets.needs_subnets(&node.labels),
                is_unready: node.ready == Some(false),
                is_silent: !is_older && silent.contains(&node.name),
                report: cached.and_then(|cached| cached.report),
            }
        };
        self.nodes.with(|all| {
            all.iter()
                .map(|(key, e)| member(key, &e.value.node))
                .collect()
        })
    }

    /// Writes the updates whose turn it is.
    async fn write(&mut self, mut updates: BTreeMap<Object, Update>, targets: &Targets) -> Action {
        let due = self.turns.next(updates.keys().cloned().collect(), targets);
        if due.is_empty() {
            return Action::NoChange;
        }
        if self.turns.has_waiting() {
            self.handle.queue.enqueue(());
        }
        let before = self.writer.count();
        let mut writes = Vec::new();
        for (object, update) in due.iter().filter_map(|object| updates.remove_entry(object)) {
            writes.push(update.write(object, &self.writer));
        }
        let results = futures::stream::iter(writes).buffer_unordered(CONCURRENT_WRITES);
        let results: Vec<_> = results.collect().await;
        self.metrics.writes.inc_by(self.writer.count() - before);
        let mut errors = results.into_iter().filter_map(Result::err);
        let Some(error) = errors.find(|e| !e.is_not_leading() && e.code() != Some(404)) else {
            return Action::Done;
        };
        tracing::warn!(error = %Chain(&error), "cannot write the condition RoutesReady, retrying");
        Action::Requeue
    }
}

impl Reconciler for RoutesReconciler {
    type Key = ();

    async fn keys(&mut self) -> Option<Vec<()>> {
        Some(vec![()])
    }

    async fn reconcile(&mut self, (): &()) -> Action {
        self.mark_nodes().await;
        self.update_availability().await;
        let assignment = self.handle.assignment.borrow().clone();
        let term = self.leadership.term();
        let Some(assignment) = assignment.filter(|a| term.is_some() && a.term == term) else {
            return Action::NoChange;
        };
        let Some(wanted) = self.evaluate(&assignment.targets) else {
            return Action::NoChange;
        };
        let has_reports = (self.reports).with(|all| all.values().any(|e| e.value.report.is_some()));
        let updates = self.conditions.updates(&assignment, wanted, has_reports);
        self.write(updates, &assignment.targets).await
    }
}
