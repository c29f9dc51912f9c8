//! A loaded cache: it keeps the programs on the right devices, and ends the entries when the node's decisions change.
//!
//! Invariant: the entries end in a task of their own, which never waits for a device or for nft.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::Context;
use connection_cache::{Cache, Counters, LEASE, Table};
use netlink::decisions::{Decision, DecisionWatcher};
use tokio::sync::Notify;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::Instant;

use super::devices::{choose, coverage, has_open_entrance};
use super::metrics::Metrics;

/// The interval between two counts of the entries, which take some milliseconds each.
const CENSUS: Duration = Duration::from_secs(10);

pub(super) struct Running {
    cache: Arc<Mutex<Cache>>,
    table: Arc<Table>,
    /// Notified when links or qdiscs change.
    pub(super) devices_changed: Arc<Notify>,
    /// Dropping it ends the task.
    invalidator: JoinSet<connection_cache::Error>,
    metrics: Metrics,
    counters: Counters,
    /// The time and the counters of the last count of the entries.
    census: Option<(Instant, Counters)>,
    /// Whether over a tenth of the new entries found no room before that count.
    pub(super) is_full: bool,
}

impl Running {
    pub(super) async fn start(metrics: &Metrics) -> anyhow::Result<Self> {
        let cache = spawn_blocking(Cache::load).await??;
        // A cached connection sends one packet through Open vSwitch per lease.
        let watcher = DecisionWatcher::open(2 * LEASE).context("cannot follow the kernel")?;
        let (table, devices_changed) = (Arc::clone(cache.table()), Arc::<Notify>::default());
        let mut invalidator = JoinSet::new();
        invalidator.spawn(invalidate(
            watcher,
            Arc::clone(&table),
            Arc::clone(&devices_changed),
            metrics.clone(),
        ));
        Ok(Self {
            cache: Arc::new(Mutex::new(cache)),
            table,
            devices_changed,
            invalidator,
            metrics: metrics.clone(),
            counters: Counters::default(),
            census: None,
            is_full: false,
        })
    }

    /// Returns when the programs are detached.
    pub(super) async fn stop(mut self) {
        self.invalidator.shutdown().await;
        drop(self.table.invalidate());
        self.metrics.entries.set(0);
        drop(spawn_blocking(move || drop(self.cache)).await);
    }

    /// Updates the attachments, and says where the cache is in use.
    pub(super) async fn attach(&self, pods: BTreeSet<String>) -> anyhow::Result<String> {
        let cache = Arc::clone(&self.cache);
        let work = move || {
            attach(
                &mut cache.lock().unwrap_or_else(PoisonError::into_inner),
                &pods,
            )
        };
        spawn_blocking(work).await?
    }

    /// Updates the metrics.
    pub(super) async fn observe(&mut self) -> anyhow::Result<()> {
        if let Some(ended) = self.invalidator.try_join_next() {
            return Err(ended?.into());
        }
        let counters = self.table.counters()?;
        self.metrics.add(self.counters, counters);
        self.counters = counters;
        if self.census.is_some_and(|(time, _)| time.elapsed() < CENSUS) {
            return Ok(());
        }
        let before = self.census.replace((Instant::now(), counters));
        let before = before.map(|(_, counters)| counters).unwrap_or_default();
        let learned = counters.learned.saturating_sub(before.learned);
        self.is_full = counters.rejected.saturating_sub(before.rejected) > learned / 10;
        let table = Arc::clone(&self.table);
        let entries = match learned {
            0 => 0,
            _ => spawn_blocking(move || table.entries()).await??,
        };
        self.metrics.entries.set(entries.try_into()?);
        Ok(())
    }
}

async fn invalidate(
    mut watcher: DecisionWatcher,
    table: Arc<Table>,
    devices_changed: Arc<Notify>,
    metrics: Metrics,
) -> connection_cache::Error {
    loop {
        let mut result = Ok(());
        if watcher.changed().await == Decision::Devices {
            // The device may be a new container's.
            result = table.set_strict(true);
            devices_changed.notify_one();
        }
        if let Err(error) = result.and_then(|()| table.invalidate()) {
            return error;
        }
        metrics.invalidations.inc();
    }
}

fn attach(cache: &mut Cache, pods: &BTreeSet<String>) -> anyhow::Result<String> {
    let mut all = netlink::devices::list()?;
    let chosen = choose(&all, pods);
    let wanted = BTreeMap::from_iter(chosen.iter().map(|(index, (_, role))| (*index, *role)));
    let attached = cache.devices();
    for (index, _) in attached
        .iter()
        .filter(|(index, role)| wanted.get(index) != Some(role))
    {
        cache.table().set_strict(true)?;
        cache.detach(*index)?;
    }
    for (index, (name, role)) in &chosen {
        if attached.get(index) == Some(role) {
            continue;
        }
        let result = cache.attach(name, *role);
        // The device may have been deleted or renamed meanwhile.
        if result.is_err() && nix::net::if_::if_nametoindex(name.as_str()) == Ok(*index) {
            result.with_context(|| format!("device {name}"))?;
        }
    }
    if wanted != attached {
        all = netlink::devices::list()?;
    }
    let is_open = has_open_entrance(&all, &cache.devices().into_keys().collect());
    cache.table().set_strict(is_open)?;
    Ok(coverage(&all, &chosen, pods))
}
