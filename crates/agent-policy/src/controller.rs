//! The loop that plans, writes and admits pods.
//!
//! Each pass writes all changes since the previous one in a single transaction. A pod that moves from one policy to another is
//! therefore never unprotected, and concurrent admissions share a transaction without a delay.
//!
//! ovn-controller reports a port as installed without knowing that ACLs for it are still on their way through ovn-northd.
//! An admission therefore has `nb_cfg` incremented, and completes when `sb_cfg` has caught up. After a failed Southbound
//! transaction, ovn-northd 25.03.0 can advance `sb_cfg` before its retry commits, so the Southbound copy of `nb_cfg` must agree.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use agent_core::Context;
use agent_core::port_groups::Deletions;
use agent_core::readiness::Check;
use agent_core::resync::Resync;
use agent_core::sequence::{self, Increments};
use agent_core::transact::TransactionFailed;
use ovsdb::{AccessError, Client, ClientConfig, OpResult, Replica, Transaction};
use plan_policy::Planner;
use reconcile::Backoff;
use telemetry::Chain;
use tokio::sync::{Notify, mpsc};
use tokio::time::Instant;

use crate::admission::{ANSWER, Request};
use crate::inputs::Inputs;
use crate::north::{self, GLOBAL, Tracker};
use crate::report::Reporter;
use crate::subnets::Known;

/// The pods that one namespace's selectors examine before the other namespaces' changes are written.
const TURN: usize = 1_000_000;
const CONNECTION: &str = "a connection to the Northbound database";
const REMOTE_PODS: &str = "the API server to list the pods of other nodes";
/// No event shows that a refused kind has turned out to have no CRD, or that DNS names have their addresses.
const RECHECK: Duration = Duration::from_millis(250);

/// Why a pass failed.
#[derive(Debug, thiserror::Error)]
enum PassError {
    #[error("cannot read a row")]
    Read(#[from] AccessError),
    #[error(transparent)]
    Write(#[from] TransactionFailed),
}

/// The latest failure, and when to write again.
struct Failure {
    awaited: String,
    retry_at: Instant,
}

pub(crate) struct Controller {
    context: Context,
    pub(crate) client: Client,
    pub(crate) dns: Arc<crate::dns::State>,
    south: Option<Client>,
    wake: Arc<Notify>,
    requests: mpsc::UnboundedReceiver<Request>,
    pub(crate) inputs: Inputs,
    planner: Planner,
    has_probe_sources: bool,
    subnets: Known,
    has_planned: bool,
    /// The list of administrator policies that admissions wait for.
    unlisted: Option<String>,
    tracker: Tracker,
    deletions: Deletions,
    increments: Increments,
    reporter: Reporter,
    /// Admissions that wait for their ports or for a transaction.
    pending: Vec<Request>,
    /// Admissions that wait for ovn-northd to reach a sequence number.
    committed: Vec<(i64, Request)>,
    failure: Option<Failure>,
    backoff: Backoff,
    pub(crate) log_rate: Arc<AtomicU32>,
}

impl Controller {
    pub(crate) fn new(
        context: &Context,
        south: Option<ClientConfig>,
        mesh_sources: Vec<std::net::IpAddr>,
        subnets: Known,
        requests: mpsc::UnboundedReceiver<Request>,
    ) -> Result<Self, prometheus::Error> {
        let wake = Arc::default();
        let client = context.connect_north(north::monitor());
        Ok(Self {
            south: south.map(sequence::connect_south),
            reporter: Reporter::new(context)?,
            context: context.clone(),
            deletions: Deletions::new(&context.north),
            increments: Increments::new(client.clone()),
            client,
            inputs: Inputs::watch(&context.kube, &context.node, &wake),
            wake,
            dns: Arc::default(),
            requests,
            planner: Planner::default()
                .with_turns(TURN)
                .with_shared_rules()
                .with_mesh_sources(mesh_sources),
            has_probe_sources: false,
            subnets,
            has_planned: false,
            unlisted: None,
            tracker: Tracker::default(),
            pending: Vec::new(),
            committed: Vec::new(),
            failure: None,
            log_rate: Arc::new(north::meter::DEFAULT_RATE.into()),
            backoff: Backoff::new(Duration::from_millis(20), Duration::from_secs(5)),
        })
    }

    pub(crate) async fn run(mut self, mut check: Check) {
        let mut resync = Resync::default();
        let mut definitions = self.inputs.admin.existing.installed.clone();
        let mut status = self.client.watch();
        let mut address_reuse = self.inputs.address_reuse.subscribe();
        let mut misses_lookups = self.dns.misses_lookups.subscribe();
        let mut south = self.south.as_ref().unwrap_or(&self.client).watch();
        loop {
            let started = Instant::now();
            self.collect_requests();
            let is_synced = status.borrow_and_update().connection.is_synced();
            let missing = self
                .load_missing()
                .or_else(|| (!is_synced).then(|| CONNECTION.to_owned()));
            if missing.is_none()
                && let Err(error) = check.during(self.pass()).await
            {
                self.fail(&error);
            }
            let failure = self.failure.as_ref().filter(|_| missing.is_none());
            let awaited = missing.as_deref().or(failure.map(|f| f.awaited.as_str()));
            let awaited = awaited.or((!self.inputs.is_complete()).then_some(REMOTE_PODS));
            let awaited = awaited.or(self.unlisted.as_deref());
            let cause = awaited.map(|what| format!("waiting for {what}"));
            check.record(cause.or_else(|| self.planner.fault()).as_deref());
            for request in &self.pending {
                request.waits_for(
                    awaited.unwrap_or("the pod's ports to appear in the Northbound database"),
                );
            }
            let retry_at = self.next_timer(failure, started);
            let event = async {
                tokio::select! {
                    () = self.wake.notified() => {}
                    () = definitions.changed() => {}
                    () = self.deletions.due() => {}
                    Ok(()) = status.changed() => {}
                    Ok(()) = south.changed() => {}
                    Ok(()) = misses_lookups.changed() => self.planner.set_misses_lookups(*misses_lookups.borrow()),
                    Ok(()) = address_reuse.changed() => {}
                    Ok(()) = self.context.networks.changed() => {}
                    Ok(()) = self.subnets.unbuilt.changed() => {}
                    Some(request) = self.requests.recv() => self.pending.push(request),
                    () = tokio::time::sleep_until(retry_at.unwrap_or_else(Instant::now)), if retry_at.is_some() => {}
                    () = resync.due() => {
                        self.planner.recheck_budgets();
                        self.tracker.invalidate_all(&self.planner);
                    }
                }
            };
            check.during(event).await;
        }
    }

    fn next_timer(&self, failure: Option<&Failure>, after: Instant) -> Option<Instant> {
        let timers = [
            failure.map(|failure| failure.retry_at),
            self.inputs.stop_at(),
            self.unlisted.as_ref().map(|_| Instant::now() + RECHECK),
            (!self.tracker.waiting.is_empty()).then(|| Instant::now() + RECHECK),
        ];
        timers.into_iter().flatten().filter(|at| *at > after).min()
    }

    /// Passes the networks and administrator policies to the planner. Returns the input that has not been read yet, if any.
    fn load_missing(&mut self) -> Option<String> {
        let networks = self.context.networks.borrow_and_update().clone();
        if let Some(network) = networks.as_ref().and_then(|all| all.default_network()) {
            let addresses = network.management.iter().map(|address| address.ip);
            self.planner.set_probe_sources(addresses.collect());
            self.has_probe_sources = true;
        }
        self.subnets.update(networks, &mut self.planner);
        // A plan without the probe sources would block the probes of running pods. Later, the last known addresses stay in place.
        if !self.has_probe_sources || !self.subnets.is_loaded() {
            return Some("the default network to be built".to_owned());
        }
        if let Some(has_tiers) = self.client.with_replica(north::has_tiers) {
            self.planner.set_has_tiers(has_tiers);
        }
        // It is read first, so that a list that completes in between cannot admit a pod before the planner has its policies.
        self.unlisted = self.inputs.admin.unlisted();
        let has_rows = |kind: &str| {
            self.client
                .with_replica(|replica| north::has_kind(replica, kind))
                != Some(false)
        };
        self.inputs
            .missing()
            .or_else(|| self.inputs.admin.update(&mut self.planner, has_rows))
    }

    /// Takes the new admissions, and ends those that need no plan.
    fn collect_requests(&mut self) {
        while let Ok(request) = self.requests.try_recv() {
            self.pending.push(request);
        }
        self.pending.retain(|request| !request.is_abandoned());
        self.committed
            .retain(|(_, request)| !request.is_abandoned());
        let policies = &self.inputs.admin.existing;
        let is_exempt = |request: &mut Request| !policies.may_exist_in(&request.key.namespace);
        self.pending
            .extract_if(.., is_exempt)
            .for_each(Request::admit);
    }

    fn fail(&mut self, error: &PassError) {
        let cause = Chain(error).to_string();
        let awaited = format!("the Northbound database to accept a write: {cause}");
        if self
            .failure
            .as_ref()
            .is_none_or(|last| last.awaited != awaited)
        {
            tracing::warn!("cannot write network policies: {cause}");
        }
        let retry_at = Instant::now() + self.backoff.pause();
        self.failure = Some(Failure { awaited, retry_at });
    }

    async fn pass(&mut self) -> Result<(), PassError> {
        self.inputs.update(&mut self.planner);
        self.reporter.inputs(&self.inputs);
        let client = self.client.clone();
        let Some(transaction) = client.with_replica(|replica| self.plan(replica)) else {
            return Ok(());
        };
        let mut transaction = transaction?;
        if !self.planner.unfinished().is_empty() {
            self.wake.notify_one();
            tokio::task::yield_now().await;
        }
        let retry_at = self.failure.as_ref().map(|failure| failure.retry_at);
        if retry_at > Some(Instant::now()) {
            return Ok(());
        }
        let is_complete = self.inputs.is_complete();
        let is_planned = |request: &Request| {
            self.tracker.has_ports(&request.ports)
                && self.unlisted.is_none()
                && !self.planner.unfinished().contains(&request.key.namespace)
                && !self.tracker.holds(&request.key.namespace)
                // Cluster-scoped policies also select pods in namespaces that have no rows.
                && !self.tracker.holds("")
                && (is_complete || !self.planner.needs_remote_pods_for(&request.key))
        };
        if self.pending.iter().any(is_planned) {
            for request in &self.pending {
                request.waits_for(ANSWER);
            }
            transaction = transaction.select(GLOBAL, Vec::new(), &["nb_cfg"]);
        }
        if !transaction.is_empty()
            && let Some(current) = self.write(transaction).await?
        {
            let sequence = self.increments.request(current);
            for request in self.pending.extract_if(.., |request| is_planned(request)) {
                request.waits_for("ovn-northd to update the Southbound database");
                self.committed.push((sequence, request));
            }
        }
        self.tracker.written();
        self.dns.set_written(|key| {
            self.tracker.holds(&key.namespace) || self.planner.is_unfinished(key)
        });
        self.failure = None;
        self.backoff.reset();
        Ok(())
    }

    /// Completes the admissions that need no further write, and returns the changes to write.
    fn plan(&mut self, replica: &Replica) -> Result<Transaction, AccessError> {
        self.planner.set_has_tiers(north::has_tiers(replica));
        if !self.has_planned {
            self.planner.rebuild_sets(north::set_descriptions(replica)?);
            self.has_planned = true;
        }
        let reached = sequence::translated(replica, self.south.as_ref());
        for (_, request) in self
            .committed
            .extract_if(.., |(sequence, _)| Some(*sequence) <= reached)
        {
            request.admit();
        }
        self.tracker.update(replica, &mut self.planner)?;
        let (tracker, planner) = (&self.tracker, &mut self.planner);
        for request in self
            .pending
            .iter()
            .filter(|request| tracker.has_ports(&request.ports))
        {
            self.inputs.admit(request, planner);
        }
        self.inputs.forget_detached(planner);
        let is_exempt = |request: &mut Request| {
            tracker.has_ports(&request.ports)
                && !planner.isolates(&request.key)
                && self.unlisted.is_none()
        };
        self.pending
            .extract_if(.., is_exempt)
            .for_each(Request::admit);

        let changes = self.planner.plan();
        self.tracker.invalidate(&changes);
        self.reporter
            .planned(&changes.policies, &self.planner, &self.inputs);
        self.inputs.adjust_remote(&mut self.planner);
        let is_complete = self.inputs.is_complete();
        self.tracker.waiting = self.dns.set_groups(self.planner.dns_groups());
        let transaction = self.tracker.diff(replica, &self.planner, is_complete)?;
        let transaction = self.deletions.defer(replica, transaction);
        let rate = self.log_rate.load(Ordering::Relaxed);
        north::meter::ensure(transaction, replica, &self.planner, rate)
    }

    /// Returns `nb_cfg` if the transaction selects it. The server sends its monitor updates before its reply, so the
    /// next pass sees the result.
    async fn write(&self, transaction: Transaction) -> Result<Option<i64>, TransactionFailed> {
        let transaction = transaction.comment("noverlay: network policies");
        let reply = self
            .client
            .transact(&transaction)
            .await
            .map_err(TransactionFailed::from);
        let reply = reply.and_then(|reply| Ok(reply.check_counts().map(|()| reply)?));
        let result = if reply.is_ok() { "success" } else { "failure" };
        self.context
            .transactions
            .with_label_values(&["north", result])
            .inc();
        Ok(reply?.results.iter().find_map(|result| {
            let OpResult::Selected(rows) = result else {
                return None;
            };
            rows.first()?.get("nb_cfg").ok()
        }))
    }
}
