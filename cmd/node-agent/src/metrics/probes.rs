//! Metrics of the probes from the pod subnet.
//! In: the outcome of each probe, and each network's results. Out: Prometheus series.
//! Invariant: no label names a peer, so the number of series does not grow with the cluster.
//! Not here: the path MTU probes between node addresses (`paths`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use prometheus::{IntCounterVec, IntGaugeVec, Opts, Registry};

/// Values by their labels.
pub(crate) type GaugeValues = BTreeMap<Vec<String>, i64>;

/// Cheap to clone.
#[derive(Debug, Clone)]
pub struct ProbeMetrics {
    probes: IntCounterVec,
    pub(crate) subnets: Gauges,
    pub(crate) failures: Gauges,
    pub(crate) unreachable: Gauges,
}

/// Gauges whose series are replaced together.
#[derive(Debug, Clone)]
pub(crate) struct Gauges {
    gauges: IntGaugeVec,
    labels: Arc<Mutex<BTreeSet<Vec<String>>>>,
}

impl Gauges {
    fn new(registry: &Registry, opts: Opts, labels: &[&str]) -> Result<Self, prometheus::Error> {
        let gauges = IntGaugeVec::new(opts, labels)?;
        registry.register(Box::new(gauges.clone()))?;
        Ok(Self {
            gauges,
            labels: Arc::default(),
        })
    }

    /// Unlike a reset, this lets no scrape miss a series that stays.
    pub(crate) fn replace(&self, series: GaugeValues) {
        let mut labels = self.labels.lock().unwrap_or_else(PoisonError::into_inner);
        for (labels, value) in &series {
            self.gauges.with_label_values(labels).set(*value);
        }
        for gone in labels.iter().filter(|labels| !series.contains_key(*labels)) {
            // It fails only if the series is already gone.
            let _ = self.gauges.remove_label_values(gone);
        }
        *labels = series.into_keys().collect();
    }
}

impl ProbeMetrics {
    /// Creates and registers the metrics.
    ///
    /// # Errors
    /// If a name is already registered.
    pub fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        let probes = Opts::new(
            "noverlay_path_probes_total",
            "Probes from the pod subnet by result (answered, lost, failed: not sent)",
        );
        let probes = IntCounterVec::new(probes, &["result"])?;
        registry.register(Box::new(probes.clone()))?;
        for result in ["answered", "lost", "failed"] {
            probes.with_label_values(&[result]).inc_by(0);
        }
        let subnets = Opts::new(
            "noverlay_path_subnets",
            "Other nodes' pod subnets by the path that reaches them (direct, host, tunnel)",
        );
        let failures = Opts::new(
            "noverlay_path_failures",
            "Other nodes' pod subnets whose path failed its probes, by cause; absent if there are none",
        );
        let unreachable = Opts::new(
            "noverlay_unreachable_node_subnets",
            "Other nodes' pod subnets that pods cannot reach by the path in effect; absent without probes",
        );
        Ok(Self {
            probes,
            unreachable: Gauges::new(registry, unreachable, &["network"])?,
            subnets: Gauges::new(registry, subnets, &["network", "path"])?,
            failures: Gauges::new(registry, failures, &["network", "path", "cause"])?,
        })
    }

    pub(crate) fn count(&self, result: &str, probes: u64) {
        self.probes.with_label_values(&[result]).inc_by(probes);
    }
}
