//! Typed fields and the text of earlier releases decode to the same facts.

use model::Cause;
use model::gap::{Absence, Gap};
use serde_json::json;

use super::*;
use crate::node_routes::{MissingRoute, NetworkRoutes};

#[test]
fn a_gap_is_the_same_in_its_field_and_in_the_released_text() {
    for (absence, place) in [
        (Absence::Ovn, "in kernel, not in OVN"),
        (Absence::Kernel, "in OVN, not in kernel"),
        (Absence::Both, "neither in kernel nor in OVN"),
        (
            Absence::Unknown,
            "unknown while the Northbound database is down",
        ),
    ] {
        let gap = Gap {
            node: "n2",
            subnet: "fd00:2::/64".parse().unwrap(),
            absence,
        };
        let text = format!("n2 fd00:2::/64: {place}");
        assert_eq!(gap.to_string(), text);
        let mut network = NetworkRoutes {
            missing: vec![text],
            ..NetworkRoutes::default()
        };
        assert_eq!(gaps(&network), [gap]);
        network.missing = vec![format!("n9 10.0.0.0/24: {place}")];
        network.missing_routes = vec![(&gap).into()];
        assert_eq!(gaps(&network), [gap]);
    }
}

#[test]
fn malformed_gaps_are_skipped() {
    let mut network = NetworkRoutes {
        missing: ["", "x", "n2 : ", "n2 10.0.0.0/99: x"]
            .map(String::from)
            .into(),
        ..NetworkRoutes::default()
    };
    assert_eq!(gaps(&network), []);
    network.missing_routes = vec![MissingRoute::default()];
    assert_eq!(gaps(&network), []);
}

#[test]
fn an_unready_agent_always_has_a_cause() {
    let causes = |reason: &str, message: &str, checks: &[&str]| {
        let status = json!({"failingChecks": checks, "conditions": [{"type": "AgentReady", "status": "False",
            "reason": reason, "message": message, "lastTransitionTime": "2026-01-01T00:00:00Z"}]});
        Vec::from_iter(readiness_causes(&serde_json::from_value(status).unwrap()))
    };
    let text = "the node-agent is not ready: flows, services; flows: no ports, pods";
    assert_eq!(
        causes("NotReady", text, &[]),
        [Cause::NotReady, Cause::ServicesNotProgrammed]
    );
    assert_eq!(causes("NotReady", text, &["pods"]), [Cause::PodsNotServed]);
    assert_eq!(causes("NotReady", "x", &[]), [Cause::NotReady]);
    assert_eq!(causes("NotReady", "x", &["newer"]), [Cause::NotReady]);
    assert_eq!(causes("NorthboundDown", text, &["pods"]), []);
}
