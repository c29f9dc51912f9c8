//! The configuration loop's subject: from the node's objects to what FRR runs.
//! In: requests. Out: FRR loaded, and what is to be said of it. Invariant: anything that cannot be read or merged, or that FRR
//! would refuse as a whole, leaves the last good configuration, which is looked after; an object that uses EVPN costs itself
//! only; the API server is not waited for.
//! Not here: merge and text (`frr`), when a text is loaded (`applier`), FRRNodeState (`report`).

use frr::config::{NodeConfig, NodeInput};
use model::node::Node;
use model::{NodeName, Problem};
use reconcile::{Action, Reconciler, WorkQueue};
use telemetry::Readiness;
use tokio::time::{Duration, Instant};

use crate::Shared;
use crate::applier::{Applier, Outcome};
use crate::beside::{self, Beside};
use crate::bootstrap::{self, Bootstrap};
use crate::caches::Caches;
use crate::egress::{Advertised, Confirmation};
use crate::key::{Configuration, Report};
use crate::merged::{self, Merged};
use crate::metrics::Metrics;
use crate::node_state::{FAILED, SUCCESS, Said};
use crate::report::Board;
use crate::secrets::Secrets;

/// A Secret that cannot be read for longer than this is reported.
const PATIENCE: Duration = Duration::from_secs(5);

/// The loop's subject.
pub(crate) struct ConfigurationReconciler {
    node: NodeName,
    bootstrap_file: Option<bootstrap::File>,
    /// The file as last read, or why it is invalid.
    bootstrap: Result<Option<Bootstrap>, String>,
    /// Nothing was saved when the agent started, and no object of the cluster has been applied since.
    is_bootstrapping: bool,
    merged: Merged,
    caches: Caches,
    secrets: Secrets,
    egress: Confirmation,
    /// Kept only while FRR runs it and it has egress routes.
    advertised: Option<Advertised>,
    applier: Applier,
    board: Board,
    reports: WorkQueue<Report>,
    beside: Beside,
    metrics: Metrics,
    readiness: Readiness,
    queue: WorkQueue<Configuration>,
    linted: Vec<Problem>,
    waiting_since: Option<Instant>,
    /// frr-k8s manages FRR on the node: nothing is done.
    aside: bool,
}

/// What the objects amount to.
enum Wanted {
    /// Something is not read yet.
    NotYet,
    /// They do not go together; why.
    Refused(Vec<Problem>),
    /// This, and objects that are left out of it.
    Config(Box<Advertised>, Vec<Problem>),
}

impl ConfigurationReconciler {
    pub(crate) fn new(shared: &Shared, bootstrap_file: Option<bootstrap::File>) -> Self {
        let (node, queue) = (shared.node.clone(), shared.queues.configuration.clone());
        Self {
            bootstrap_file,
            bootstrap: Ok(None),
            is_bootstrapping: shared.frr.loaded().is_none() && shared.frr.kept().is_none(),
            merged: Merged::new(shared.frr.clone()),
            caches: shared.caches.clone(),
            egress: shared.egress.clone(),
            advertised: None,
            secrets: Secrets::new(shared.client.clone(), &shared.namespace, queue.clone()),
            applier: Applier::new(
                shared.frr.clone(),
                shared.mgmtd.clone(),
                shared.metrics.clone(),
                node.clone(),
            ),
            board: shared.board.clone(),
            reports: shared.queues.reports.clone(),
            beside: shared.beside.clone(),
            node,
            metrics: shared.metrics.clone(),
            readiness: shared.readiness.clone(),
            queue,
            linted: Vec::new(),
            waiting_since: None,
            aside: false,
        }
    }

    async fn configuration(&mut self) -> Action {
        if self.stands_aside() {
            // The report loop requests a pass when that ends, but it can miss a brief change.
            return Action::Requeue;
        }
        self.read_bootstrap_file().await;
        let Some(own) = self.caches.listed_node(self.node.as_str()) else {
            // The caches tell when they are filled.
            return self.last_good().await;
        };
        self.readiness.set("caches", true);
        let Some((node, uid)) = own.map(|e| (e.value, e.uid)) else {
            tracing::warn!(node = %self.node, "the Node object does not exist; keeping the last good configuration");
            self.metrics.behind(true);
            self.reports.enqueue(Report);
            return self.last_good().await;
        };
        // It is read first, so that it is never newer than what is loaded.
        let loaded = Some(self.digest(&node));
        let (conversion, outcome) = match self.wanted(&node) {
            Wanted::NotYet => {
                self.last_good().await;
                return Action::Requeue;
            }
            Wanted::Refused(problems) => {
                self.metrics.conflicts(problems.len());
                self.metrics.behind(true);
                let conversion = failed(&problems, "keeping the last good configuration");
                self.prepare_last_good(&node, &uid).await;
                (conversion, self.restore().await)
            }
            Wanted::Config(advertised, left_out) => {
                let config = self.egress.apply(&advertised, &advertised.routes);
                if std::mem::take(&mut self.is_bootstrapping) {
                    // If FRR rejects the merged configuration, the node still needs the file's sessions.
                    self.apply_bootstrap().await;
                }
                self.metrics.conflicts(left_out.len());
                let outcome = self.apply_merged(&config, &uid).await;
                self.metrics.behind(outcome != Outcome::Holds);
                self.advertised = Some(*advertised)
                    .filter(|own| outcome == Outcome::Holds && !own.routes.is_empty());
                let conversion = if left_out.is_empty() {
                    SUCCESS.to_owned()
                } else {
                    failed(&left_out, "the node's other FRRConfigurations are applied")
                };
                (conversion, Some(outcome))
            }
        };
        self.board.put(Said {
            conversion,
            reload: outcome.map(|outcome| self.evaluate(outcome)),
            running: None,
            loaded,
            bootstrap_copy: self.bootstrap_copy(),
            bootstrap_peers: self.bootstrap_peers(),
        });
        self.reports.enqueue(Report);
        Action::Done
    }

    /// The last good configuration stays during a conflict, but its egress addresses can move to other nodes.
    async fn prepare_last_good(&mut self, node: &Node, node_uid: &str) {
        let Some(advertised) = &self.advertised else {
            self.reinstate_merged(node_uid).await;
            return;
        };
        let current = frr::egress::routes(&self.selected(node).objects, &node.own_addresses());
        let config = self.egress.apply(advertised, &current);
        self.applier
            .apply(&frr::render_shared(&config), &config)
            .await;
    }

    async fn apply_merged(&mut self, config: &NodeConfig, node_uid: &str) -> Outcome {
        let text = frr::render_shared(config);
        let outcome = self.applier.apply(&text, config).await;
        if let Some(owner) = self.merged_owner(node_uid)
            && !self.merged.save(&owner, &text).await
            && matches!(outcome, Outcome::Failed { again: None, .. })
            && self.reinstate_merged(node_uid).await
        {
            // That pass fails again, and loads the last good configuration.
            self.queue.enqueue(Configuration);
        }
        outcome
    }

    fn bootstrap_peers(&self) -> Option<std::collections::BTreeSet<api::frr_state::peers::Peer>> {
        let file = self.bootstrap.as_ref().ok()?;
        Some(file.iter().flat_map(|file| &file.peers).copied().collect())
    }

    fn bootstrap_copy(&self) -> Option<String> {
        let objects = self
            .bootstrap
            .as_ref()
            .ok()?
            .iter()
            .flat_map(|file| &file.objects);
        Some(api::frr_state::bootstrap::to_annotation(
            objects.map(AsRef::as_ref),
        ))
    }

    fn merged_owner(&self, node_uid: &str) -> Option<String> {
        let config = &self.bootstrap.as_ref().ok()?.as_ref()?.config;
        Some(merged::owner(node_uid, &frr::render(config)))
    }

    /// Undoes a start from the bootstrap file, which has no pod routes. Returns whether there was one.
    async fn reinstate_merged(&mut self, node_uid: &str) -> bool {
        let Some(owner) = self.merged_owner(node_uid) else {
            return false;
        };
        self.merged.reinstate(&owner).await.unwrap_or_else(|error| {
            tracing::warn!("cannot restore the configuration from before the reboot: {error:#}");
            false
        })
    }

    /// Nothing is known that could be applied: FRR is to run what it ran last.
    async fn last_good(&mut self) -> Action {
        if let Some(outcome) = self.restore().await {
            self.evaluate(outcome);
        }
        Action::AwaitChange
    }

    /// A saved configuration takes precedence over the bootstrap file, which lacks the cluster's routes.
    async fn restore(&mut self) -> Option<Outcome> {
        if self.is_bootstrapping
            && let Some(outcome) = self.apply_bootstrap().await
        {
            return Some(outcome);
        }
        self.applier.restore().await
    }

    async fn apply_bootstrap(&mut self) -> Option<Outcome> {
        let config = &self.bootstrap.as_ref().ok()?.as_ref()?.config;
        Some(self.applier.apply(&frr::render(config), config).await)
    }

    async fn read_bootstrap_file(&mut self) {
        let Some(file) = &self.bootstrap_file else {
            return;
        };
        let read = file.load(&self.node).await;
        let read = read.map_err(|error| format!("{error:#}"));
        if let Err(error) = &read
            && self.bootstrap.as_ref().err() != Some(error)
        {
            tracing::error!("{error}");
        }
        self.bootstrap = read;
    }

    /// Two writers of one FRR would undo each other for ever.
    fn stands_aside(&mut self) -> bool {
        let aside = self.beside.frr_k8s();
        if aside != self.aside {
            self.aside = aside;
            self.readiness.set("frr-k8s is not on this node", !aside);
            self.metrics.aside(aside);
            if aside {
                tracing::error!(
                    "{}; until then nothing is written to FRR",
                    beside::words(self.node.as_str())
                );
            } else {
                tracing::info!("frr-k8s no longer runs on this node");
            }
        }
        aside
    }

    /// The text for FRRNodeState; a failure that may pass is looked at again when its time has come.
    fn evaluate(&self, outcome: Outcome) -> String {
        match outcome {
            Outcome::Holds => SUCCESS.to_owned(),
            Outcome::Failed { why, again } => {
                if let Some(delay) = again {
                    let queue = self.queue.clone();
                    tokio::spawn(async move {
                        tokio::time::sleep(delay).await;
                        queue.enqueue(Configuration);
                    });
                }
                format!("{FAILED}{why}")
            }
        }
    }

    fn selected(&self, node: &Node) -> frr::Selected {
        let sources = self.caches.sources.for_node(&node.labels);
        sources.with(|map| frr::select(map.values().map(|e| &e.value.0), &node.labels))
    }

    fn digest(&self, node: &Node) -> String {
        self.caches.sources.for_node(&node.labels).with(|all| {
            let selecting = all.values().filter(|e| {
                e.value
                    .0
                    .node_selector
                    .as_ref()
                    .is_none_or(|one| one.matches(&node.labels))
            });
            api::frr_state::loaded::digest(selecting.map(|e| (e.uid.as_str(), e.value.1)))
        })
    }

    fn wanted(&mut self, node: &Node) -> Wanted {
        let mut selected = self.selected(node);
        match &self.bootstrap {
            Ok(file) => selected
                .objects
                .extend(file.iter().flat_map(|file| file.objects.clone())),
            Err(error) => {
                let subject = format!("Node/{}", self.node);
                selected
                    .broken
                    .push(Problem::new(subject, "ConversionFailed", error));
            }
        }
        if !selected.broken.is_empty() {
            return Wanted::Refused(selected.broken);
        }
        self.secrets.follow(&selected.objects);
        let waiting = self.secrets.waiting();
        if waiting.is_empty() {
            self.waiting_since = None;
        } else {
            let since = *self.waiting_since.get_or_insert_with(Instant::now);
            if since.elapsed() < PATIENCE {
                return Wanted::NotYet;
            }
            let text = format!("cannot read Secret {} yet", waiting.join(", "));
            let subject = format!("Node/{}", self.node);
            return Wanted::Refused(vec![Problem::new(subject, "SecretUnread", text)]);
        }
        let passwords = self.secrets.passwords();
        let input = NodeInput {
            name: self.node.clone(),
            labels: &node.labels,
            hostname: node.hostname().to_owned(),
            objects: &selected.objects,
            passwords: &passwords,
        };
        let config = match frr::merge(&input) {
            Ok(config) => config,
            Err(problems) => return Wanted::Refused(problems),
        };
        let config = frr::with_router_ids(config, node.is_ipv6_only());
        let (config, mut lints) = frr::without_self(config, &node.own_addresses());
        lints.extend(frr::lint(&config, &node.own_addresses()));
        if lints != self.linted {
            for lint in &lints {
                tracing::warn!(reason = lint.reason, "{lint}");
            }
            self.linted = lints;
        }
        let refused = frr::lint::refused(&config);
        if !refused.is_empty() {
            return Wanted::Refused(refused);
        }
        let routes = frr::egress::routes(&selected.objects, &node.own_addresses());
        Wanted::Config(Box::new(Advertised { config, routes }), selected.left_out)
    }
}

fn failed(problems: &[Problem], rest: &str) -> String {
    let why: Vec<&str> = problems.iter().map(|p| p.message.as_str()).collect();
    format!("{FAILED}{}; {rest}", why.join("; "))
}

impl Reconciler for ConfigurationReconciler {
    type Key = Configuration;

    async fn keys(&mut self) -> Option<Vec<Configuration>> {
        Some(vec![Configuration])
    }

    /// Never cancelled by the loop; the process may end during a reload, which FRR then finishes or not: the note tells.
    async fn reconcile(&mut self, _: &Configuration) -> Action {
        self.configuration().await
    }
}
