//! Steps for adopt labs, whose node-agent has no access to FRR's sockets, as with frr-k8s.
//! In: a lab started with `--adopt`. Out: a failure if the guard rules go before FRR's withdrawal is reported.
//! Not here: the delays of frr-k8s' status, which unit tests cover with injected time.

use std::time::Duration;

use serde_json::json;

use crate::cluster::{kubectl, must, of_network};
use crate::harness::{Standing, wait};
use crate::test_node::{TestNode, http};

/// Longer than the 10 s after which a node-agent that sees no advertisement removes its rules.
const HOLD: Duration = Duration::from_secs(15);
const DEADLINE: Duration = Duration::from_secs(40);

/// The pod has no mount for the sockets, and the node-agent reports that in a metric and in one warning.
pub(crate) fn the_agent_reports_that_it_cannot_query_frr(lab: &Standing) {
    let node = TestNode::of(lab, 0);
    let container = std::fs::read_to_string(lab.container(&node.node, "node-agent")).unwrap();
    assert!(!container.contains("/run/frr"), "{container}");
    let (_, metrics) = http(&node.node, 9101, "/metrics");
    assert!(metrics.contains("\nnoverlay_frr_reachable 0"), "{metrics}");
    let log = node.log();
    assert_eq!(log.matches("FRRNodeState instead").count(), 1, "{log}");
}

/// Continues the rollback of a drained node whose cluster-managers are stopped, and starts them again.
pub(crate) fn the_guard_stays_until_the_withdrawal_is_reported(lab: &Standing, node: &str) {
    let nodes = TestNode::all(lab);
    let index = nodes.iter().position(|other| other.node == node).unwrap();
    let show = format!("show bgp ipv4 unicast {} json", lab.subnet(index));
    let is_advertised = || {
        TestNode::of(lab, index)
            .vtysh(&[&show])
            .contains("\"sourced\":true")
    };
    let has_no_guard = || {
        !lab.exec(node, &["nft", "list", "ruleset", "inet"])
            .contains("chain guard")
    };
    let says = |text: &str| {
        of_network(node, "default", "Built").is_some_and(|(.., message)| message.contains(text))
    };

    // The FRRConfigurations change, but nothing applies them.
    lab.daemon("freeze", node, "frr-agent");
    for manager in ["cm-a", "cm-b"] {
        lab.daemon("start", "underlay", manager);
    }
    assert!(
        !wait(HOLD, has_no_guard),
        "the guard went while FRR was not reloaded"
    );
    assert!(is_advertised() && says("status.runningConfig"));

    // FRR withdraws the subnet, but the node-agent may not read that.
    let role = kubectl(&["get", "clusterrole", "noverlay-node-agent", "-o", "json"]);
    let rules = role.get("rules").unwrap().as_array().unwrap();
    let mut others = rules.clone();
    others.retain(|rule| !rule.to_string().contains("frrnodestates"));
    set_rules(&others);
    assert!(
        wait(DEADLINE, || says("forbidden")),
        "the refusal is not reported"
    );
    lab.daemon("thaw", node, "frr-agent");
    assert!(
        wait(DEADLINE, || !is_advertised()),
        "FRR does not withdraw the subnet"
    );
    assert!(
        !wait(HOLD, has_no_guard),
        "the guard went without a readable FRRNodeState"
    );
    set_rules(rules);
}

fn set_rules(rules: &[serde_json::Value]) {
    let patch = json!({"rules": rules}).to_string();
    must(&[
        "patch",
        "clusterrole",
        "noverlay-node-agent",
        "--type=merge",
        "-p",
        &patch,
    ]);
}
