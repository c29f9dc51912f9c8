//! Whether a daemon is ready: named conditions, for `/readyz` and as a metric.
//! In: conditions as they become true and false. Out: those that are missing. Not here: serving them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use prometheus::core::Collector;
use prometheus::proto::MetricFamily;
use prometheus::{IntGaugeVec, Opts};

use crate::faults::Faults;

/// The conditions of `/readyz`, by name. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Readiness(
    Arc<Mutex<BTreeMap<&'static str, bool>>>,
    /// The causes that were given for conditions.
    Arc<Mutex<BTreeMap<&'static str, String>>>,
    Faults,
);

impl Readiness {
    /// The faults that are reported beside the conditions. They do not affect `/readyz`.
    #[must_use]
    pub fn faults(&self) -> &Faults {
        &self.2
    }

    /// Sets one condition; a condition that was never set does not count, so set all to false at start.
    pub fn set(&self, name: &'static str, ready: bool) {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(name, ready);
    }

    /// Sets or clears the cause that `/readyz` shows while a condition is false.
    pub fn explain(&self, name: &'static str, cause: Option<&str>) {
        let mut causes = self.1.lock().unwrap_or_else(PoisonError::into_inner);
        match cause {
            Some(cause) => causes.insert(name, cause.to_owned()),
            None => causes.remove(name),
        };
    }

    /// One line for each of these conditions that has a cause.
    #[must_use]
    pub fn causes(&self, names: &[&'static str]) -> String {
        let causes = self.1.lock().unwrap_or_else(PoisonError::into_inner);
        let line = |name: &&'static str| Some(format!("{name}: {}\n", causes.get(name)?));
        names.iter().filter_map(line).collect()
    }

    /// Names of the conditions that are false; empty means ready (if there is a condition at all).
    #[must_use]
    pub fn missing(&self) -> Vec<&'static str> {
        let map = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if map.is_empty() {
            return vec!["start"];
        }
        map.iter()
            .filter(|(_, ready)| !**ready)
            .map(|(name, _)| *name)
            .collect()
    }

    /// `noverlay_ready{condition}`: 1 where a condition is true, 0 where it is not.
    pub(crate) fn gather(&self) -> Vec<MetricFamily> {
        let options = Opts::new(
            "noverlay_ready",
            "1 if a /readyz condition is met, 0 if it keeps the daemon from being ready",
        );
        let Ok(gauges) = IntGaugeVec::new(options, &["condition"]) else {
            return Vec::new();
        };
        let conditions = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        for (name, ready) in conditions.iter() {
            gauges.with_label_values(&[name]).set(i64::from(*ready));
        }
        gauges.collect()
    }
}
