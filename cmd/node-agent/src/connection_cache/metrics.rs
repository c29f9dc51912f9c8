//! The cache's metrics. They exist with the value 0 while it is not in use.

use connection_cache::Counters;
use prometheus::{IntCounter, IntGauge, Registry};

#[derive(Clone)]
pub(super) struct Metrics {
    hits: IntCounter,
    misses: IntCounter,
    rejected: IntCounter,
    pub(super) invalidations: IntCounter,
    pub(super) entries: IntGauge,
}

impl Metrics {
    pub(super) fn new(registry: &Registry) -> prometheus::Result<Self> {
        let counter = |name: &str, help: &str| -> prometheus::Result<IntCounter> {
            let counter = IntCounter::new(name, help)?;
            registry.register(Box::new(counter.clone()))?;
            Ok(counter)
        };
        let entries = IntGauge::new(
            "noverlay_connection_cache_entries",
            "Entries in use, one for each direction of a connection",
        )?;
        registry.register(Box::new(entries.clone()))?;
        Ok(Self {
            hits: counter(
                "noverlay_connection_cache_hits_total",
                "Packets that the connection cache forwarded",
            )?,
            misses: counter(
                "noverlay_connection_cache_misses_total",
                "TCP and UDP packets that the connection cache left to the normal path",
            )?,
            rejected: counter(
                "noverlay_connection_cache_rejected_entries_total",
                "Entries for which the connection cache had no room",
            )?,
            invalidations: counter(
                "noverlay_connection_cache_invalidations_total",
                "Changes on the node that ended all entries of the connection cache",
            )?,
            entries,
        })
    }

    /// Adds what the programs have counted between two readings.
    pub(super) fn add(&self, before: Counters, after: Counters) {
        self.hits.inc_by(after.hits.saturating_sub(before.hits));
        self.misses
            .inc_by(after.misses.saturating_sub(before.misses));
        self.rejected
            .inc_by(after.rejected.saturating_sub(before.rejected));
    }
}
