//! What the daemons really serve, against the table of docs/reference/metrics.md and the dashboard's queries.
//! In: scrapes and Prometheus' answers; many series exist only under a fault. Out: a failure where name, type, unit or labels
//! differ or a query is invalid, and what has had no sample yet. Not here: values.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::prometheus::query;
use crate::harness::Standing;
use crate::test_node::http;

const PAGE: &str = include_str!("../../../../../docs/reference/metrics.md");

/// Documented metrics and queries of the dashboard that have had no sample.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Unseen {
    metrics: BTreeSet<&'static str>,
    queries: BTreeSet<String>,
}

impl Unseen {
    pub(super) fn all() -> Self {
        let text = include_str!("../../../../../manifests/overlays/monitoring/dashboard.json");
        let dashboard: Value = serde_json::from_str(text).unwrap();
        let panels = dashboard["panels"].as_array().unwrap().iter();
        let targets = panels
            .filter_map(|panel| panel["targets"].as_array())
            .flatten();
        // The labels that variables select by must exist, and a fallback to zero is no sample.
        let queries = targets.map(|target| {
            let expression = target["expr"].as_str().unwrap();
            expression
                .replace("$network", ".+")
                .replace("$node", ".+")
                .replace(" or vector(0)", "")
        });
        // This lab runs without `[pod-network]`.
        let mut sections = PAGE.split("\n#");
        let optional = sections
            .find(|text| text.starts_with("## Pod network"))
            .unwrap();
        let (absent, metrics): (Vec<_>, Vec<_>) = documented()
            .into_keys()
            .partition(|name| optional.contains(&format!("| `{name}` |")));
        Self {
            metrics: metrics.into_iter().collect(),
            queries: queries
                .filter(|query| !absent.iter().any(|name| query.contains(name)))
                .collect(),
        }
    }

    pub(super) fn look(&mut self, lab: &Standing) {
        self.queries
            .retain(|expression| query(expression).is_empty());
        let (node, documented) = (lab.node(0), documented());
        for (namespace, port) in [
            (&*node, 9101),
            (&*node, 9102),
            ("underlay", 9103),
            ("underlay", 9104),
        ] {
            let (_, scrape) = http(namespace, port, "/metrics");
            for family in scrape
                .split("# TYPE ")
                .filter(|text| text.starts_with("noverlay_"))
            {
                let mut lines = family.lines();
                let (name, kind) = lines.next().unwrap().split_once(' ').unwrap();
                if scrape.contains(&format!("# HELP {name} Deprecated: ")) {
                    continue;
                }
                let served = (kind, labels(lines.next().unwrap()));
                assert_eq!(
                    documented.get(name),
                    Some(&served),
                    "{name} in docs/reference/metrics.md"
                );
                self.metrics.remove(name);
            }
        }
    }
}

/// Names of a sample's labels, without that of a histogram's buckets.
fn labels(sample: &str) -> BTreeSet<&str> {
    let outside_quotes = sample.split('"').step_by(2);
    let names = outside_quotes.filter_map(|text| text.strip_suffix('=')?.rsplit(['{', ',']).next());
    names.filter(|name| *name != "le").collect()
}

/// Type and labels of each documented metric.
fn documented() -> BTreeMap<&'static str, (&'static str, BTreeSet<&'static str>)> {
    let rows = PAGE.lines().filter(|line| line.starts_with("| `noverlay_"));
    rows.map(|row| {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        let (name, unit) = (cells[1].trim_matches('`'), cells[3]);
        let agrees = |base: &&str| name.ends_with(base) == (unit == *base);
        assert!(
            !unit.is_empty() && ["seconds", "bytes"].iter().all(agrees),
            "unit of {name}"
        );
        (name, (cells[2], cells[4].split_terminator(", ").collect()))
    })
    .collect()
}
