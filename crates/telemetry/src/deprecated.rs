//! Released metric names that were replaced, exported as aliases of their replacements.
//! In: the gathered metric families. Out: one more family for each of them that has a deprecated name.
//! Invariant: an alias has the labels and the meaning that it had in its release.
//! Not here: the current metrics; each binary registers its own.

use prometheus::proto::{Metric, MetricFamily};

use self::Labels::{DefaultNetwork, Passes, Same};

/// How the series of an alias derive from those of its replacement.
#[derive(Debug, Clone, Copy)]
enum Labels {
    /// The same series.
    Same,
    /// Only the series of the default network, without the `network` label. The alias predates user-defined networks.
    DefaultNetwork,
    /// `reconciler` was `subject`, and `result` was `verdict`, with other values.
    Passes,
}

/// Deprecated name, replacement, labels.
#[rustfmt::skip]
const ALIASES: [(&str, &str, Labels); 19] = [
    ("noverlay_cluster_manager_passes_total", "noverlay_cluster_manager_reconciles_total", Passes),
    ("noverlay_nodes_left_out", "noverlay_excluded_nodes", Same),
    ("noverlay_routes_seen", "noverlay_kernel_routes", DefaultNetwork),
    ("noverlay_routes_eligible", "noverlay_eligible_destinations", DefaultNetwork),
    ("noverlay_routes_programmed", "noverlay_programmed_routes", DefaultNetwork),
    ("noverlay_routes_held", "noverlay_retained_destinations", DefaultNetwork),
    ("noverlay_routes_skipped", "noverlay_skipped_destinations", DefaultNetwork),
    ("noverlay_routes_missing", "noverlay_missing_node_subnets", DefaultNetwork),
    ("noverlay_withdrawals_held", "noverlay_mass_withdrawal_suppressed", DefaultNetwork),
    ("noverlay_mass_withdrawals_total", "noverlay_mass_withdrawal_suppressions_total", DefaultNetwork),
    ("noverlay_import_seconds", "noverlay_import_duration_seconds", DefaultNetwork),
    ("noverlay_bridge_flow_writes_total", "noverlay_bridge_flow_replacements_total", Same),
    ("noverlay_netlink_lost_total", "noverlay_netlink_overruns_total", Same),
    ("noverlay_node_problems", "noverlay_plan_problems", Same),
    ("noverlay_frr_reload_seconds", "noverlay_frr_reload_duration_seconds", Same),
    ("noverlay_frr_last_good_timestamp_seconds", "noverlay_frr_last_applied_timestamp_seconds", Same),
    ("noverlay_frr_behind_seconds", "noverlay_frr_out_of_sync_seconds", Same),
    ("noverlay_frr_mended_total", "noverlay_frr_drift_corrections_total", Same),
    ("noverlay_frr_conflicts", "noverlay_frr_merge_conflicts", Same),
];

/// The deprecated aliases of these families.
#[must_use]
pub fn deprecated_aliases(families: &[MetricFamily]) -> Vec<MetricFamily> {
    let alias = |&(name, replacement, labels): &(&str, &str, Labels)| {
        let mut family = families.iter().find(|f| f.name() == replacement)?.clone();
        let series = family.take_metric().into_iter();
        let series: Vec<Metric> = series.filter_map(|one| labels.apply(one)).collect();
        // The text encoder rejects a family without series.
        if series.is_empty() {
            return None;
        }
        family.set_name(name.to_owned());
        family.set_help(format!("Deprecated: use {replacement}"));
        family.set_metric(series);
        Some(family)
    };
    ALIASES.iter().filter_map(alias).collect()
}

impl Labels {
    fn apply(self, mut series: Metric) -> Option<Metric> {
        let mut pairs = series.take_label();
        match self {
            Same => {}
            DefaultNetwork => {
                let at = pairs.iter().position(|pair| pair.name() == "network")?;
                if pairs.remove(at).value() != "default" {
                    return None;
                }
            }
            Passes => {
                for pair in &mut pairs {
                    let (name, value) = match (pair.name(), pair.value()) {
                        ("reconciler", value) => ("subject", value),
                        ("result", "done") => ("verdict", "settled"),
                        ("result", "requeue") => ("verdict", "retry"),
                        ("result", "await_change") => ("verdict", "blocked"),
                        ("result", value) => ("verdict", value),
                        _ => continue,
                    };
                    pair.set_value(value.to_owned());
                    pair.set_name(name.to_owned());
                }
            }
        }
        series.set_label(pairs);
        Some(series)
    }
}

#[cfg(test)]
mod tests {
    use prometheus::{HistogramOpts, HistogramVec, IntCounterVec, IntGaugeVec, Opts};
    use prometheus::{Registry, TextEncoder};

    use super::*;

    fn aliases(registry: &Registry) -> String {
        let families = deprecated_aliases(&registry.gather());
        TextEncoder::new().encode_to_string(&families).unwrap()
    }

    #[test]
    fn per_network_aliases_show_only_the_default_network() {
        let registry = Registry::new();
        let skipped = Opts::new("noverlay_skipped_destinations", "x");
        let skipped = IntGaugeVec::new(skipped, &["network", "reason"]).unwrap();
        let seconds = HistogramOpts::new("noverlay_import_duration_seconds", "x");
        let seconds = HistogramVec::new(seconds.buckets(vec![1.0]), &["network"]).unwrap();
        registry.register(Box::new(skipped.clone())).unwrap();
        registry.register(Box::new(seconds.clone())).unwrap();
        skipped.with_label_values(&["blue", "over_limit"]).set(7);
        seconds.with_label_values(&["blue"]).observe(9.0);
        assert_eq!(aliases(&registry), "");

        skipped.with_label_values(&["default", "over_limit"]).set(2);
        seconds.with_label_values(&["default"]).observe(0.5);
        let wanted = "\
# HELP noverlay_routes_skipped Deprecated: use noverlay_skipped_destinations
# TYPE noverlay_routes_skipped gauge
noverlay_routes_skipped{reason=\"over_limit\"} 2
# HELP noverlay_import_seconds Deprecated: use noverlay_import_duration_seconds
# TYPE noverlay_import_seconds histogram
noverlay_import_seconds_bucket{le=\"1\"} 1
noverlay_import_seconds_bucket{le=\"+Inf\"} 1
noverlay_import_seconds_sum 0.5
noverlay_import_seconds_count 1
";
        assert_eq!(aliases(&registry), wanted);
    }

    #[test]
    fn passes_have_their_released_label_names_and_values() {
        let registry = Registry::new();
        let reconciles = Opts::new("noverlay_cluster_manager_reconciles_total", "x");
        let reconciles = IntCounterVec::new(reconciles, &["reconciler", "result"]).unwrap();
        registry.register(Box::new(reconciles.clone())).unwrap();
        for (result, verdict, count) in [
            ("done", "settled", 3),
            ("requeue", "retry", 2),
            ("await_change", "blocked", 1),
        ] {
            reconciles
                .with_label_values(&["fabric", result])
                .inc_by(count);
            let labels = format!("subject=\"fabric\",verdict=\"{verdict}\"");
            let line = format!("noverlay_cluster_manager_passes_total{{{labels}}} {count}\n");
            assert!(aliases(&registry).contains(&line), "{line}");
        }
    }

    #[test]
    fn the_reference_lists_every_alias() {
        let page = include_str!("../../../docs/reference/metrics.md");
        let (_, section) = page.split_once("\n## Deprecated names\n").unwrap();
        assert_eq!(section.matches("| `noverlay_").count(), 2 * ALIASES.len());
        for (name, replacement, _) in ALIASES {
            let cells = format!(" | `{name}` | `{replacement}` |");
            assert!(section.contains(&cells), "{cells}");
        }
    }
}
