//! The component's Prometheus metrics.

use std::time::Duration;

use prometheus::{HistogramOpts, HistogramVec, IntCounterVec, IntGauge, Opts, Registry};

#[derive(Clone)]
pub(crate) struct Metrics {
    services: IntGauge,
    load_balancers: IntGauge,
    invalid: IntGauge,
    sync_duration: HistogramVec,
    errors: IntCounterVec,
}

impl Metrics {
    pub(crate) fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        let gauge = |name: &str, help: &str| {
            let gauge = IntGauge::new(name, help)?;
            registry.register(Box::new(gauge.clone())).map(|()| gauge)
        };
        let duration = HistogramOpts::new(
            "noverlay_service_sync_duration_seconds",
            "Time to plan Services and commit their load balancers.",
        );
        let duration = duration.buckets(prometheus::exponential_buckets(0.0005, 4.0, 8)?);
        let sync_duration = HistogramVec::new(duration, &["scope"])?;
        registry.register(Box::new(sync_duration.clone()))?;
        let errors = Opts::new(
            "noverlay_service_sync_errors_total",
            "Failed attempts to write Services.",
        );
        let errors = IntCounterVec::new(errors, &["target"])?;
        registry.register(Box::new(errors.clone()))?;
        Ok(Self {
            services: gauge("noverlay_services", "Services that the node-agent watches.")?,
            load_balancers: gauge(
                "noverlay_service_load_balancers",
                "Load_Balancer rows of Services.",
            )?,
            invalid: gauge(
                "noverlay_services_invalid",
                "Services with a value that is ignored.",
            )?,
            sync_duration,
            errors,
        })
    }

    pub(crate) fn count(&self, services: usize, load_balancers: usize, invalid: usize) {
        let set = |gauge: &IntGauge, count: usize| gauge.set(count.try_into().unwrap_or(i64::MAX));
        set(&self.services, services);
        set(&self.load_balancers, load_balancers);
        set(&self.invalid, invalid);
    }

    pub(crate) fn synced(&self, scope: &str, duration: Duration) {
        self.sync_duration
            .with_label_values(&[scope])
            .observe(duration.as_secs_f64());
    }

    pub(crate) fn failed(&self, target: &str) {
        self.errors.with_label_values(&[target]).inc();
    }
}
