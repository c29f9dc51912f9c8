//! The component's metrics.

use prometheus::{
    HistogramOpts, HistogramVec, IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry,
};

pub(crate) struct Metrics {
    /// Labels: `command`, `result`.
    pub(crate) requests: HistogramVec,
    /// Label: `action`.
    pub(crate) repairs: IntCounterVec,
    /// Label: `network`.
    pub(crate) available: IntGaugeVec,
    pub(crate) failing: IntGauge,
    pub(crate) rules_missing: IntGauge,
}

impl Metrics {
    pub(crate) fn new(registry: &Registry) -> prometheus::Result<Self> {
        let requests = HistogramOpts::new(
            "noverlay_cni_request_duration_seconds",
            "Time from a request of the CNI plugin to its reply",
        );
        let requests = requests.buckets(prometheus::exponential_buckets(0.005, 2.0, 14)?);
        let repairs = Opts::new(
            "noverlay_pod_repairs_total",
            "Pod sandboxes whose ports were collected or restored without a request",
        );
        let available = Opts::new(
            "noverlay_pod_addresses_available",
            "Number of additional pods that the node's subnets have addresses for",
        );
        let metrics = Self {
            requests: HistogramVec::new(requests, &["command", "result"])?,
            repairs: IntCounterVec::new(repairs, &["action"])?,
            available: IntGaugeVec::new(available, &["network"])?,
            failing: IntGauge::new(
                "noverlay_cni_requests_failing",
                "1 while CNI ADD requests keep failing because of the node",
            )?,
            rules_missing: IntGauge::new(
                "noverlay_host_client_rules_missing",
                "1 while pods on user-defined networks lack the table noverlay-host-clients",
            )?,
        };
        registry.register(Box::new(metrics.rules_missing.clone()))?;
        registry.register(Box::new(metrics.requests.clone()))?;
        registry.register(Box::new(metrics.repairs.clone()))?;
        registry.register(Box::new(metrics.available.clone()))?;
        registry.register(Box::new(metrics.failing.clone()))?;
        Ok(metrics)
    }
}
