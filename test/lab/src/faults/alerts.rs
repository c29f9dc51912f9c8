//! Evaluates the expressions of two alerts on the agents' metrics, without Prometheus.
//!
//! In: a lab. Out: whether each expression is true. Invariant: a test compares the expressions with the shipped rules.
//! Not here: how long an alert is pending (`rules.test.yaml`), a real Prometheus (the `monitored` tests).

use crate::daemons::{frr_agent_metrics, node_agent_metrics};
use crate::process;
use crate::state::{Lab, Node};

const UNREACHABLE: &str = "noverlay_unreachable_node_subnets";
const MISSING: &str = "noverlay_missing_node_subnets";
const DATABASE_UP: &str = "noverlay_ovsdb_session_up";
const SESSIONS: &str = "noverlay_bgp_sessions";

/// Which expressions are true for some agent.
#[derive(Debug, Clone, Copy)]
pub(super) struct Alerts {
    pub(super) nodes_unreachable: bool,
    pub(super) bgp_sessions_down: bool,
}

/// Leaves out the agents that Prometheus could not scrape.
pub(super) fn evaluate(lab: &Lab, disconnected: Option<&Node>) -> Alerts {
    let any = |daemon, scrape: fn(&Lab, &str) -> Option<String>, is_true: fn(&str) -> bool| {
        let connected = lab.nodes.iter().filter(|node| Some(*node) != disconnected);
        connected
            .filter(|node| process::record(lab, &node.name, daemon).is_ok_and(|it| it.at_work()))
            .filter_map(|node| scrape(lab, &node.name))
            .any(|metrics| is_true(&metrics))
    };
    Alerts {
        nodes_unreachable: any("node-agent", node_agent_metrics, nodes_unreachable),
        bgp_sessions_down: any("frr-agent", frr_agent_metrics, bgp_sessions_down),
    }
}

/// The labels of each series of a metric, and whether its value is above 0.
fn series<'a>(metrics: &'a str, name: &'a str) -> impl Iterator<Item = (&'a str, bool)> {
    metrics.lines().filter_map(move |line| {
        let (labels, value) = line
            .strip_prefix(name)?
            .strip_prefix('{')?
            .split_once("} ")?;
        Some((labels, value.parse::<f64>().ok()? > 0.0))
    })
}

fn nodes_unreachable(metrics: &str) -> bool {
    let is_probed = |network| series(metrics, UNREACHABLE).any(|(labels, _)| labels == network);
    let is_build_mode = series(metrics, DATABASE_UP).any(|(labels, _)| labels.contains("south"));
    series(metrics, UNREACHABLE).any(|(_, is_positive)| is_positive)
        || series(metrics, MISSING)
            .any(|(network, is_positive)| is_positive && is_build_mode && !is_probed(network))
}

fn bgp_sessions_down(metrics: &str) -> bool {
    series(metrics, SESSIONS)
        .any(|(labels, is_positive)| is_positive && !labels.contains("state=\"Established\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_expressions_are_those_of_the_shipped_rules() {
        let rules = std::fs::read_to_string("../../manifests/overlays/monitoring/rules.yaml");
        let rules = Vec::from_iter(rules.unwrap().split_whitespace().map(str::to_owned)).join(" ");
        for rule in [
            format!(
                "alert: NoverlayNodesUnreachable expr: >- {UNREACHABLE} > 0 or ( ({MISSING} > 0 unless on (instance, network) {UNREACHABLE}) and on (instance) {DATABASE_UP}{{database=\"south\"}} ) for:"
            ),
            format!(
                "alert: NoverlayBgpSessionsDown expr: 'sum by (job, instance, node) ({SESSIONS}{{state!=\"Established\"}}) > 0' for:"
            ),
        ] {
            assert!(rules.contains(&rule), "rules.yaml lacks {rule}");
        }
    }

    #[test]
    fn missing_routes_count_only_in_build_mode_without_probes() {
        let gauge = |name, value| format!("{name}{{network=\"default\"}} {value}\n");
        let (missing, south) = (gauge(MISSING, 1), "{database=\"south\"} 1\n");
        let build = format!("{missing}{DATABASE_UP}{south}");
        assert!(nodes_unreachable(&gauge(UNREACHABLE, 1)));
        assert!(nodes_unreachable(&build));
        assert!(!nodes_unreachable(&missing));
        assert!(!nodes_unreachable(&(build + &gauge(UNREACHABLE, 0))));
    }

    #[test]
    fn only_sessions_that_are_not_established_count() {
        let gauge = |state, value| format!("{SESSIONS}{{state=\"{state}\"}} {value}\n");
        assert!(bgp_sessions_down(&gauge("Active", 1)));
        assert!(!bgp_sessions_down(&gauge("Active", 0)));
        assert!(!bgp_sessions_down(&gauge("Established", 2)));
    }
}
