//! Keeps the node at its step of WireGuard encryption, and publishes its keys.
//!
//! Invariant: a step is published only once the kernel has it, and new pods start only then. Nothing is removed when the
//! process ends.

mod kernel;
mod report;

use std::sync::Arc;
use std::time::Duration;

use agent_core::nft::Keeper;
use agent_core::resync::Resync;
use agent_pods::Clearance;
use anyhow::{Context, Result};
use daemon::Daemon;
use k8s_openapi::api::core::v1::Node;
use kube::api::{Api, Patch, PatchParams};
use model::encryption::{STATE, State, Step, TABLES};
use netlink::Watcher;
use plan_node::encryption::Site;
use telemetry::WarnOnce;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use self::kernel::{Kernel, TABLE};
use self::report::Reporter;
use crate::PlannedReceiver;
use crate::planned::RETRY;
use crate::sources::Sources;

/// Merges the events of a burst.
const PAUSE: Duration = Duration::from_millis(20);
/// Handshakes have no events. While none is awaited, they are read only for the report.
const POLL: Duration = Duration::from_secs(5);
const API_TIMEOUT: Duration = Duration::from_secs(10);
const EVENT_BUFFER: usize = 1 << 20;

type Sites = watch::Receiver<Option<Arc<Site>>>;

/// Returns what new pods wait for, unless the installation cannot encrypt.
pub(crate) fn start(
    daemon: &mut Daemon,
    kube: &kube::Client,
    sources: &Sources,
    planned: &PlannedReceiver,
    has_fast_path: watch::Receiver<bool>,
) -> Result<Option<watch::Receiver<Clearance>>> {
    if !settings::Encryption::is_possible(&sources.settings) {
        return Ok(None);
    }
    let (sender, sites) = watch::channel(None);
    let publish =
        crate::pod_network::publish(planned.clone(), sender, |plan| plan.encryption.clone());
    daemon.spawn_source("encryption peers", publish);
    let is_wanted = sources.settings.encryption != settings::Encryption::None;
    let pending = || "the node-agent has not set up WireGuard yet".to_owned();
    let (clearance, receiver) = watch::channel(if is_wanted { Err(pending()) } else { Ok(0) });
    let task = Task {
        nodes: Api::all(kube.clone()),
        name: sources.node.to_string(),
        reporter: Reporter::new(daemon).context("cannot register metrics")?,
        kernel: Kernel::default(),
        state: None,
        has_fast_path,
        clearance,
        events: None,
    };
    daemon.spawn_source("encryption", task.run(sites));
    Ok(Some(receiver))
}

struct Task {
    nodes: Api<Node>,
    name: String,
    reporter: Reporter,
    kernel: Kernel,
    /// What this process has reached. The annotation may be older.
    state: Option<State>,
    has_fast_path: watch::Receiver<bool>,
    clearance: watch::Sender<Clearance>,
    /// The subscriptions, which exist only while the node has devices.
    events: Option<(Keeper, Watcher)>,
}

impl Task {
    async fn run(mut self, mut sites: Sites) {
        let (mut resync, mut warned) = (Resync::default(), WarnOnce::default());
        let mut is_due = true;
        while let Ok(Some(site)) = sites
            .wait_for(Option::is_some)
            .await
            .map(|site| site.clone())
        {
            let result = self.pass(&site, is_due).await;
            match &result {
                Ok(_) => warned.clear(&()),
                Err(error) => {
                    warned.warn((), format!("cannot configure WireGuard: {error:#}"));
                }
            }
            let is_settled = result.unwrap_or(false);
            sleep(PAUSE).await;
            is_due = tokio::select! {
                _ = sites.changed() => true,
                Some(is_table) = disturbance(&mut self.events) => {
                    self.kernel.suspect_table(is_table);
                    true
                }
                () = sleep(RETRY), if !is_settled => true,
                () = sleep(POLL), if site.is_active() => false,
                () = resync.due(), if site.is_active() => true,
            };
        }
    }

    /// Returns whether nothing but an event can change the outcome. Unless `is_due`, it writes only if a device has changed.
    async fn pass(&mut self, published: &Site, is_due: bool) -> Result<bool> {
        let mut site = published.clone();
        site.state = self.state.clone().unwrap_or(site.state);
        if !is_due && self.kernel.refresh().await {
            self.reporter
                .report(&site, &self.kernel.sessions, None)
                .await;
            return Ok(true);
        }
        let step = site.step(&self.kernel.sessions);
        if step > Step::Off {
            // Its table forwards packets before any rule sees them. The plan that has led here also ends it.
            drop(
                self.has_fast_path
                    .wait_for(|is_installed| !is_installed)
                    .await,
            );
            if self.events.is_none() {
                self.events = Some((Keeper::of(TABLE), Watcher::open_with(EVENT_BUFFER)?));
            }
        }
        let applied = self
            .kernel
            .apply(&site, step, self.events.as_mut().map(|(keeper, _)| keeper))
            .await;
        let failure = applied.as_ref().err().map(|error| format!("{error:#}"));
        self.clearance.send_modify(|current| {
            *current = match &failure {
                Some(why) if site.is_wanted => {
                    Err(format!("the node cannot encrypt pod traffic: {why}"))
                }
                _ => Ok(if site.is_wanted { site.overhead() } else { 0 }),
            }
        });
        // After a failure, the node stays where it was, but the others must learn that it has no key.
        let mut state = site.completed(
            if applied.is_ok() {
                step
            } else {
                site.state.step
            },
            &self.kernel.sessions,
        );
        state.keys.clone_from(&self.kernel.keys);
        let is_moving =
            state != site.state || state.keys.len() > 1 || state.is_wanted && step < Step::Guarded;
        (site.state, self.state) = (state.clone(), Some(state));
        self.reporter
            .report(&site, &self.kernel.sessions, failure)
            .await;
        if site.state != published.state {
            self.publish(&site.state).await?;
        }
        self.events.take_if(|_| step == Step::Off);
        applied.map(|()| !is_moving)
    }

    async fn publish(&self, state: &State) -> Result<()> {
        let patch = Patch::Merge(
            serde_json::json!({"metadata": {"annotations": {STATE: api::encryption::write(state)}}}),
        );
        let written = timeout(
            API_TIMEOUT,
            self.nodes
                .patch_metadata(&self.name, &PatchParams::default(), &patch),
        )
        .await;
        let written = written
            .map_err(anyhow::Error::from)
            .and_then(|result| Ok(result?));
        written
            .map(drop)
            .with_context(|| format!("cannot write annotation {STATE} of Node {}", self.name))
    }
}

/// Waits until another program may have changed the node's entries. Returns whether that includes the nftables table.
async fn disturbance(slot: &mut Option<(Keeper, Watcher)>) -> Option<bool> {
    let (keeper, watcher) = slot.as_mut()?;
    loop {
        let change = tokio::select! {
            () = keeper.disturbed() => return Some(true),
            change = watcher.changed() => change,
        };
        let Ok(change) = change else {
            return slot.take().map(|_| true);
        };
        let has_routes = change
            .other_destinations
            .iter()
            .any(|(table, _)| TABLES.contains(table));
        if has_routes || change.links || change.addresses || change.rules || change.lost {
            return Some(false);
        }
    }
}
