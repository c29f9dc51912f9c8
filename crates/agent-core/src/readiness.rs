//! When a failing loop makes the node-agent unready.
//! In: the outcome of each pass. Out: one condition of `/readyz`.
//! Invariant: a condition is false until every wanted key has succeeded once, and after one has failed for [`GRACE`].
//! Not here: retries.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use telemetry::Readiness;
use tokio::time::Instant;

/// How long a loop may fail before the node-agent becomes unready.
pub const GRACE: Duration = Duration::from_secs(5);

/// How a pass ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The target holds what is wanted.
    Well,
    /// It failed, and is tried again.
    Failed,
    /// Only somebody else can help.
    Blocked,
}

/// What is known of a loop's keys.
#[derive(Debug)]
pub struct Failing<K> {
    condition: &'static str,
    readiness: Readiness,
    well: BTreeSet<K>,
    since: BTreeMap<K, Instant>,
    blocked: BTreeSet<K>,
}

impl<K: Ord + Clone> Failing<K> {
    /// Tracks `condition`, which the caller has registered as false.
    #[must_use]
    pub fn new(condition: &'static str, readiness: Readiness) -> Self {
        Self {
            condition,
            readiness,
            well: BTreeSet::new(),
            since: BTreeMap::new(),
            blocked: BTreeSet::new(),
        }
    }

    /// Keys that only somebody else can help.
    pub fn blocked(&self) -> usize {
        self.blocked.len()
    }

    /// Sets or clears the cause that `/readyz` shows while the condition is false.
    pub fn explain(&self, cause: Option<&str>) {
        self.readiness.explain(self.condition, cause);
    }

    /// Forgets keys that are neither wanted nor owned.
    pub fn retain(&mut self, all: &BTreeSet<K>) {
        self.blocked.retain(|key| all.contains(key));
    }

    /// Takes notice of a pass; `wanted` are the keys that must be well.
    pub fn note(&mut self, key: &K, outcome: Outcome, wanted: &BTreeSet<K>) {
        self.blocked.remove(key);
        match outcome {
            Outcome::Well => {
                self.since.remove(key);
                self.well.insert(key.clone());
            }
            Outcome::Failed => {
                self.since.entry(key.clone()).or_insert_with(Instant::now);
            }
            Outcome::Blocked => {
                self.blocked.insert(key.clone());
            }
        }
        self.well.retain(|key| wanted.contains(key));
        self.since.retain(|key, _| wanted.contains(key));
        let failed = self.since.values().any(|since| since.elapsed() >= GRACE);
        let blocked = self.blocked.iter().any(|key| wanted.contains(key));
        if failed || blocked {
            self.readiness.set(self.condition, false);
        } else if self.since.is_empty() && wanted.is_subset(&self.well) && !wanted.is_empty() {
            self.readiness.set(self.condition, true);
        }
    }
}

/// The condition of a component's loop, which has no keys and may wait for an event after a failure.
#[derive(Debug)]
pub struct Check(Failing<()>);

impl Check {
    /// Registers `condition` as false.
    #[must_use]
    pub fn new(condition: &'static str, readiness: &Readiness) -> Self {
        readiness.set(condition, false);
        Self(Failing::new(condition, readiness.clone()))
    }

    /// Records a pass: why its target is not up to date, or `None` if it is.
    pub fn record(&mut self, cause: Option<&str>) {
        let outcome = cause.map_or(Outcome::Well, |_| Outcome::Failed);
        self.0.explain(cause);
        self.0.note(&(), outcome, &BTreeSet::from([()]));
    }

    /// Awaits `work`. If the grace period of a failure ends meanwhile, the condition becomes false without another pass.
    pub async fn during<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        if let Some(since) = self.0.since.get(&()) {
            match tokio::time::timeout_at(*since + GRACE, &mut work).await {
                Ok(output) => return output,
                Err(_) => self.0.readiness.set(self.0.condition, false),
            }
        }
        work.await
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_check_has_no_grace_before_its_first_success() {
        let readiness = Readiness::default();
        let mut check = Check::new("services", &readiness);
        check.record(Some("no database"));
        assert_eq!(readiness.missing(), ["services"]);
        check.record(None);
        check.during(sleep(GRACE * 2)).await;
        assert!(readiness.missing().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn the_grace_runs_from_the_first_failure_and_ends_without_a_pass() {
        let readiness = Readiness::default();
        let mut check = Check::new("services", &readiness);
        // The second round shows that a success restores the full grace period.
        for _ in 0..2 {
            check.record(None);
            check.record(Some("first"));
            check.during(sleep(Duration::from_millis(4999))).await;
            check.record(Some("second"));
            assert!(readiness.missing().is_empty());
            let waiting = async {
                sleep(Duration::from_millis(2)).await;
                readiness.causes(&readiness.missing())
            };
            assert_eq!(check.during(waiting).await, "services: second\n");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn all_keys_are_well_or_the_condition_is_not() {
        let readiness = Readiness::default();
        readiness.set("topology", false);
        let ready = || readiness.missing().is_empty();
        let mut failing = Failing::new("topology", readiness.clone());
        let wanted = BTreeSet::from(["a", "b"]);
        failing.note(&"a", Outcome::Well, &wanted);
        assert!(!ready(), "b was never well");
        failing.note(&"b", Outcome::Well, &wanted);
        assert!(ready());
        failing.note(&"b", Outcome::Failed, &wanted);
        assert!(ready(), "it has just begun to fail");
        tokio::time::advance(GRACE).await;
        failing.note(&"a", Outcome::Well, &wanted);
        assert!(!ready(), "b fails still");
        // It is not wanted any more.
        failing.note(&"a", Outcome::Well, &BTreeSet::from(["a"]));
        assert!(ready());
        failing.note(&"a", Outcome::Blocked, &BTreeSet::from(["a"]));
        assert!(!ready());
        assert_eq!(failing.blocked(), 1);
        failing.note(&"a", Outcome::Well, &BTreeSet::from(["a"]));
        assert!(ready());
    }
}
