//! Finds the node-agents whose heartbeat Lease is stale.
//! In: the Leases of noverlay's namespace. Out: node names, and a request for a pass if the answer may have changed.
//! Invariant: only the API server's clock counts, and renewing a fresh Lease requests no pass.
//! Not here: what a stale heartbeat means (`plan_cluster::routes_ready`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use api::heartbeat;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::jiff::Timestamp;
use kube_edge::Cache;
use model::{NodeName, ObjectKey};
use reconcile::WorkQueue;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::LEASE;

/// What the cache keeps of a Lease.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Beat {
    /// A node-agent's Lease, and when it becomes stale.
    Agent(NodeName, Timestamp),
    /// The leader's Lease: the API server's time of the last renewal, and when it arrived. If the watch lags, so does this clock.
    Clock(Timestamp, Instant),
}

fn decode(lease: &Lease, wanted: &str) -> Option<Beat> {
    let renewed = heartbeat::renewed(lease)?;
    if lease.metadata.name.as_deref() == Some(LEASE.1) {
        return Some(Beat::Clock(renewed, Instant::now()));
    }
    let (daemon, node) = heartbeat::holder(lease)?;
    let expiry = renewed.checked_add(heartbeat::duration(lease)).ok()?;
    (daemon == wanted).then(|| Beat::Agent(node.into(), expiry))
}

/// The result of the last check.
#[derive(Debug, Default)]
struct Known {
    fresh: BTreeSet<ObjectKey>,
    /// The expiry of each stale Lease.
    stale: BTreeMap<NodeName, Timestamp>,
}

impl Known {
    /// Sorts the Leases, and returns the time until the next one becomes stale.
    fn update<'a>(
        &mut self,
        beats: impl Iterator<Item = (&'a ObjectKey, &'a Beat)>,
        now: Timestamp,
    ) -> Option<Duration> {
        let before = std::mem::take(self);
        let mut next: Option<Timestamp> = None;
        for (key, beat) in beats {
            if let Beat::Agent(node, expiry) = beat {
                // The clock has whole seconds and can step back, so only a renewal makes a stale Lease fresh.
                if *expiry <= now || before.stale.get(node) == Some(expiry) {
                    self.stale.insert(node.clone(), *expiry);
                    continue;
                }
                next = Some(next.map_or(*expiry, |next| next.min(*expiry)));
            }
            self.fresh.insert(key.clone());
        }
        Some(next?.duration_since(now).unsigned_abs())
    }
}

/// The heartbeats of all node-agents.
pub(crate) struct Heartbeats {
    leases: Cache<Option<Beat>>,
    known: Arc<Mutex<Known>>,
    wake: Arc<dyn Fn() + Send + Sync>,
    timer: Option<JoinHandle<()>>,
}

impl Heartbeats {
    pub(crate) fn start(client: &kube::Client, queue: &WorkQueue<()>) -> Self {
        let queue = queue.clone();
        Self::of(heartbeat::NODE_AGENT, client, move || queue.enqueue(()))
    }

    /// Follows the heartbeats of one daemon. `wake` requests a pass.
    pub(crate) fn of(
        daemon: &'static str,
        client: &kube::Client,
        wake: impl Fn() + Clone + Send + Sync + 'static,
    ) -> Self {
        let known = Arc::new(Mutex::new(Known::default()));
        let (shared, request) = (Arc::clone(&known), wake.clone());
        let changed = move |key: Option<&ObjectKey>| {
            let known = shared.lock().unwrap_or_else(PoisonError::into_inner);
            if !key.is_some_and(|key| known.fresh.contains(key)) {
                request();
            }
        };
        let api: kube::Api<Lease> = kube::Api::namespaced(client.clone(), heartbeat::NAMESPACE);
        Self {
            leases: kube_edge::watch(api, None, move |lease| decode(lease, daemon), changed),
            known,
            wake: Arc::new(wake),
            timer: None,
        }
    }

    /// The HTTP status with which the API server refuses the watch.
    pub(crate) fn refused(&self) -> Option<u16> {
        self.leases.refused()
    }

    /// The nodes with a stale heartbeat, or `None` until the leader's Lease is in the cache. Schedules a pass for the next expiry.
    pub(crate) fn silent_nodes(&mut self) -> Option<BTreeSet<NodeName>> {
        // Locked before the cache is read, so that a renewal is either read here or finds its Lease marked as stale.
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(now) = self.now() else {
            known.fresh.clear();
            return None;
        };
        let next = self.leases.with(|all| {
            let beats = all.iter();
            let beats = beats.filter_map(|(key, entry)| Some((key, entry.value.as_ref()?)));
            known.update(beats, now)
        });
        let wake = Arc::clone(&self.wake);
        let timer = next.map(|delay| {
            tokio::spawn(async move {
                tokio::time::sleep(delay).await;
                wake();
            })
        });
        if let Some(previous) = std::mem::replace(&mut self.timer, timer) {
            previous.abort();
        }
        Some(known.stale.keys().cloned().collect())
    }

    /// The API server's time.
    fn now(&self) -> Option<Timestamp> {
        match self.leases.get(&ObjectKey::new(LEASE.0, LEASE.1))?.value? {
            Beat::Clock(time, arrived) => time.checked_add(arrived.elapsed()).ok(),
            Beat::Agent(..) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_is_stale_from_its_expiry_until_it_is_renewed() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let key = ObjectKey::new(heartbeat::NAMESPACE, "node-agent-n1");
        let mut known = Known::default();
        for (expiry, now, remaining) in [
            (9, 5, Some(4)),
            (9, 9, None),
            (9, 8, None),
            (18, 10, Some(8)),
        ] {
            let beat = Beat::Agent("n1".into(), at(expiry));
            let next = known.update([(&key, &beat)].into_iter(), at(now));
            assert_eq!(next, remaining.map(Duration::from_secs), "at {now}");
            assert_eq!(known.fresh.contains(&key), remaining.is_some());
            assert_eq!(known.stale.is_empty(), remaining.is_some());
        }
    }
}
