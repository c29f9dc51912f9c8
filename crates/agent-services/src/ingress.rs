//! Writes the bridge flows and nftables elements of external frontends.
//!
//! It runs concurrently with the controller, so that a slow `nft` or `ovs-ofctl` never delays an endpoint change.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use agent_core::nft::Keeper;
use agent_core::readiness::Check;
use agent_core::resync::Resync;
use host::nft::NftError;
use host::nft::elements::{ElementTable, Elements};
use host::{BridgeControl, FlowError};
use model::ObjectKey;
use model::ovs::Flow;
use plan_node::bridge::FRONTEND_TABLE;
use plan_services::{Exposure, HostPlan, OnHost, Protocol};
use reconcile::Backoff;
use telemetry::{Chain, WarnOnce};
use tokio::sync::Notify;

use crate::choices::{self, Sources};
use crate::filter::{self, Routing};
use crate::metrics::Metrics;

/// The interval between comparisons with the bridge. While flows are missing, the host forwards their traffic.
const RESYNC: Duration = Duration::from_secs(30);

/// An external frontend.
#[derive(Debug, PartialEq, Eq)]
struct Entry {
    exposure: Exposure,
    /// The endpoints among which the host chooses, if it does.
    choices: Arc<[SocketAddr]>,
}

type Exposures = BTreeMap<ObjectKey, Arc<[Entry]>>;

#[derive(Debug, Default)]
struct Pending {
    /// The Services that changed. An empty list removes a Service.
    changes: Mutex<Exposures>,
    /// Whether all Services are planned. Until then, unknown entries may belong to one of the others, and are kept.
    is_complete: AtomicBool,
    /// Set if the rules must be replaced.
    routing: Mutex<Option<Routing>>,
    /// The elements of [`crate::host_port_guard`].
    guard: Mutex<Arc<Elements>>,
    wake: Notify,
}

/// The controller's side: the desired state.
pub(crate) struct Ingress {
    /// `None` until the first update.
    desired: Option<BTreeMap<ObjectKey, Arc<[Entry]>>>,
    routing: Routing,
    pending: Arc<Pending>,
}

impl Ingress {
    pub(crate) fn new(control: BridgeControl, bridge: String, metrics: Metrics) -> (Self, Writer) {
        let pending = Arc::<Pending>::default();
        let writer = Writer {
            pending: Arc::clone(&pending),
            current: Exposures::new(),
            control,
            bridge,
            table: filter::table(&Routing::default()),
            sources: Sources::default(),
            addresses: Elements::new(),
            guard: Arc::default(),
            metrics,
        };
        (
            Self {
                desired: None,
                routing: Routing::default(),
                pending,
            },
            writer,
        )
    }

    pub(crate) fn services(&self) -> impl Iterator<Item = ObjectKey> {
        self.desired.iter().flatten().map(|(key, _)| key.clone())
    }

    pub(crate) fn set_routing(&mut self, routing: Routing) {
        if routing != self.routing {
            self.routing = routing.clone();
            *self
                .pending
                .routing
                .lock()
                .unwrap_or_else(PoisonError::into_inner) = Some(routing);
            if self.desired.is_some() {
                self.pending.wake.notify_one();
            }
        }
    }

    /// Takes effect with the next [`Self::update`] at the latest.
    pub(crate) fn set_guard(&self, elements: Elements) {
        let guard = self.pending.guard.lock();
        let mut guard = guard.unwrap_or_else(PoisonError::into_inner);
        if **guard != elements {
            *guard = Arc::new(elements);
            if self.desired.is_some() {
                self.pending.wake.notify_one();
            }
        }
    }

    /// Sets the entries of some Services in one step, since a frontend may move between them.
    pub(crate) fn update(&mut self, plans: Vec<(ObjectKey, HostPlan, OnHost)>, is_complete: bool) {
        let is_first = self.desired.is_none();
        let desired = self.desired.get_or_insert_default();
        let mut changes = self
            .pending
            .changes
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        for (key, plan, mut on_host) in plans {
            let exposures = Arc::from_iter(plan.exposures.into_iter().map(|exposure| {
                Entry {
                    choices: on_host
                        .choices
                        .remove(&exposure.frontend)
                        .unwrap_or_default(),
                    exposure,
                }
            }));
            if desired.get(&key).map_or(&[][..], |old| old) != &*exposures {
                store(desired, key.clone(), Arc::clone(&exposures));
                changes.insert(key, exposures);
            }
        }
        self.pending
            .is_complete
            .store(is_complete, Ordering::SeqCst);
        if is_first || !changes.is_empty() {
            self.pending.wake.notify_one();
        }
    }
}

fn store(all: &mut Exposures, key: ObjectKey, exposures: Arc<[Entry]>) -> Option<Arc<[Entry]>> {
    if exposures.is_empty() {
        all.remove(&key)
    } else {
        all.insert(key, exposures)
    }
}

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Flows(#[from] FlowError),
    #[error(transparent)]
    Filter(#[from] NftError),
}

pub(crate) struct Writer {
    pending: Arc<Pending>,
    current: Exposures,
    control: BridgeControl,
    bridge: String,
    table: ElementTable,
    sources: Sources,
    /// The elements that Services share.
    addresses: Elements,
    guard: Arc<Elements>,
    metrics: Metrics,
}

impl Writer {
    pub(crate) async fn run(mut self, mut check: Check) {
        let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));
        let mut warned = WarnOnce::default();
        self.pending.wake.notified().await;
        let mut keeper = Keeper::of(self.table.name);
        let (mut resync, mut compare_all) = (Resync::every(RESYNC), true);
        let (mut is_pruned, mut compare_flows) = (false, false);
        loop {
            // Read first: the changes that completed the state are then among those taken.
            let prune = self.pending.is_complete.load(Ordering::SeqCst);
            let (old, new) = self.take_changes();
            let addresses = filter::addresses(all(&self.current));
            let mut shared = [
                std::mem::replace(&mut self.addresses, addresses),
                self.addresses.clone(),
            ];
            self.take_guard(&mut shared);
            let result = if self.take_routing() || compare_all {
                is_pruned = prune;
                check.during(self.sync_all(&mut keeper, prune)).await
            } else {
                match self.update(&mut keeper, [&old, &new], shared).await {
                    Ok(()) if compare_flows => check.during(self.sync_flows(prune)).await,
                    result => result,
                }
            };
            if let Err(error) = result {
                let message = format!(
                    "cannot write the node ports and external IPs: {}",
                    Chain(&error)
                );
                check.record(Some(&message));
                warned.warn((), message);
                self.metrics.failed("host");
                check.during(tokio::time::sleep(backoff.pause())).await;
                compare_all = true;
                continue;
            }
            backoff.reset();
            warned.clear(&());
            check.record(None);
            // The kernel reports changes of the table, so the timer need not list it again.
            (compare_all, compare_flows) = tokio::select! {
                () = resync.due() => (!is_pruned, true),
                () = keeper.disturbed() => (true, true),
                () = self.pending.wake.notified() => (false, false),
            };
        }
    }

    /// Applies the pending changes to `current`, and returns the old and new entries of the changed Services.
    fn take_changes(&mut self) -> (Exposures, Exposures) {
        let changes = &self.pending.changes;
        let new = std::mem::take(&mut *changes.lock().unwrap_or_else(PoisonError::into_inner));
        let old = new.iter().filter_map(|(key, exposures)| {
            let old = store(&mut self.current, key.clone(), Arc::clone(exposures))?;
            Some((key.clone(), old))
        });
        (old.collect(), new)
    }

    /// Returns whether the rules changed.
    fn take_routing(&mut self) -> bool {
        let routing = &self.pending.routing;
        let Some(routing) = routing
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take()
        else {
            return false;
        };
        self.table = filter::table(&routing);
        self.sources = routing.sources;
        true
    }

    /// Adds the guard's old and new elements if they differ. There is one for each node address.
    fn take_guard(&mut self, [old, new]: &mut [Elements; 2]) {
        let guard = self.pending.guard.lock();
        let guard = Arc::clone(&guard.unwrap_or_else(PoisonError::into_inner));
        if !Arc::ptr_eq(&guard, &self.guard) {
            old.extend(Elements::clone(&self.guard));
            new.extend(Elements::clone(&guard));
            self.guard = guard;
        }
    }

    fn all_elements(&self) -> Elements {
        let mut elements = elements(&self.current);
        elements.extend(self.addresses.clone());
        elements.extend(Elements::clone(&self.guard));
        elements
    }

    async fn update(
        &self,
        keeper: &mut Keeper,
        [old, new]: [&Exposures; 2],
        [mut old_elements, mut new_elements]: [Elements; 2],
    ) -> Result<(), Error> {
        old_elements.extend(elements(old));
        new_elements.extend(elements(new));
        let filter = keeper
            .write(self.table.update(&old_elements, &new_elements))
            .await;
        self.control
            .update(&self.bridge, &flows(old), &flows(new))
            .await?;
        if filter? {
            forget_udp(udp_changes(old, new), None).await;
        }
        Ok(())
    }

    async fn sync_all(&self, keeper: &mut Keeper, prune: bool) -> Result<(), Error> {
        let filter = keeper
            .write(self.table.sync(&self.all_elements(), prune))
            .await;
        self.sync_flows(prune).await?;
        if filter? {
            let sources = prune.then(|| self.sources.clone());
            forget_udp(udp_changes(&Exposures::new(), &self.current), sources).await;
            tracing::info!("synchronized the node ports and external IPs in nftables");
        }
        Ok(())
    }

    async fn sync_flows(&self, prune: bool) -> Result<(), Error> {
        let flows: Vec<Flow> = flows(&self.current).into_iter().collect();
        let sync = self
            .control
            .sync_table(&self.bridge, FRONTEND_TABLE, &flows, prune);
        if sync.await? {
            tracing::info!("synchronized the node ports and external IPs on the bridge");
        }
        Ok(())
    }
}

fn entries(exposures: &Exposures) -> impl Iterator<Item = &Entry> {
    exposures.values().flat_map(|list| list.iter())
}

fn all(exposures: &Exposures) -> impl Iterator<Item = &Exposure> {
    entries(exposures).map(|entry| &entry.exposure)
}

fn elements(exposures: &Exposures) -> Elements {
    let mut elements = filter::elements(all(exposures));
    for entry in entries(exposures) {
        elements.extend(choices::elements(entry.exposure.frontend, &entry.choices));
    }
    elements
}

fn flows(exposures: &Exposures) -> BTreeSet<Flow> {
    all(exposures).flat_map(Exposure::flows).collect()
}

/// The UDP frontends whose DNAT targets differ, each with the targets whose flows may stay.
type UdpChanges = BTreeMap<SocketAddr, Vec<SocketAddr>>;

fn udp_changes(old: &Exposures, new: &Exposures) -> UdpChanges {
    let targets = |exposures| {
        let udp =
            entries(exposures).filter(|entry| entry.exposure.frontend.protocol == Protocol::Udp);
        BTreeSet::from_iter(udp.map(
            |Entry {
                 exposure: e,
                 choices,
             }| {
                let others = (e.host_target, e.keeps_client, &e.spread);
                (e.frontend.address(), e.target, choices, others)
            },
        ))
    };
    let (old, new) = (targets(old), targets(new));
    let mut changes =
        UdpChanges::from_iter(old.difference(&new).map(|entry| (entry.0, Vec::new())));
    for (frontend, target, choices, _) in new.difference(&old) {
        // A flow keeps its endpoint for as long as that is one.
        let kept = choices
            .iter()
            .chain((!choices.is_empty()).then_some(target));
        changes.insert(*frontend, kept.copied().collect());
    }
    changes
}

/// The host translates only the first packet of a flow, so a UDP client that keeps sending would never get a new target.
///
/// With `sources`, `changes` has all frontends, and the chosen endpoints of former ones are forgotten too.
async fn forget_udp(changes: UdpChanges, sources: Option<Sources>) {
    if changes.is_empty() && sources.is_none() {
        return;
    }
    let is_stale = move |entry: &netlink::conntrack::Entry| {
        let kept = changes.get(&entry.original.1);
        let is_orphan = || sources.as_ref().is_some_and(|sources| sources.made(entry));
        entry.protocol == Protocol::Udp as u8
            && !entry.has_zone
            && kept.map_or_else(is_orphan, |kept| !kept.contains(&entry.reply.0))
    };
    let task = tokio::task::spawn_blocking(move || netlink::conntrack::delete(is_stale));
    if let Ok(Err(error)) = task.await {
        tracing::warn!(%error, "cannot delete the host's stale UDP conntrack entries");
    }
}
