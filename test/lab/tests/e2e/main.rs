//! The lab from one end to the other, with real parts.
//!
//! In: `hack/lab`, root, and the tools of `hack/tools`. Out: the proof is green with
//! drawn values, turns red at the right line and layer for each sabotage and for each
//! daemon left out, and the lab leaves nothing behind. Each test starts its own lab, named after its
//! process: run them with cargo-nextest, or with `cargo test` and `--test-threads=1`.

#![expect(
    clippy::print_stdout,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::disallowed_methods,
    reason = "tests of a whole program: they tell what they do, and stop at the first surprise"
)]

mod adopt_agents;
mod adopt_failover;
mod adopt_paths;
mod adopt_tunneled;
mod advertised;
mod beside;
mod beside_features;
mod beside_writers;
mod bundle;
mod cluster;
mod cni;
mod cni_failures;
mod cni_overlay;
mod cni_runtime;
mod egress_failover;
mod egress_ip;
mod external_access;
mod failover;
mod failures;
mod families;
mod fast_path;
mod faults;
mod follow;
mod frr_k8s;
mod harness;
mod images;
mod installed;
mod kubelets;
mod layer2;
mod local_gateway;
mod monitored;
mod one_lab;
mod overlay;
mod racks;
mod records;
mod reference;
mod repairs;
mod routing;
mod sabotage;
mod services;
mod smoke;
mod soak;
mod test_node;
mod traces;
mod transport;
mod unsupported_bridge;
mod without_sockets;

use std::time::Duration;

use harness::{Standing, able, seed, wait};

#[test]
fn a_lab_with_drawn_values_proves_all_its_lines() {
    if !able() {
        return;
    }
    let lab = Standing::up(&["--seed", &seed().to_string()]);
    northbound_over_tls(&lab);
    dscp_marks_reach_the_underlay(&lab);
    lab.prove(&[]).assert_all_hold();
}

/// The mark comes from another controller's QoS rule.
fn dscp_marks_reach_the_underlay(lab: &Standing) {
    let (node, to) = (lab.node(0), lab.pod(1).to_string());
    let rule = format!("ovn-nbctl qos-add {node} from-lport 1000 ip4.dst=={to} dscp=46");
    lab.exec(&node, &["sh", "-c", &rule]);
    let filter = format!("ip[1] >> 2 == 46 and dst host {to}");
    let words = ["timeout", "20", "tcpdump", "-nc1", "-i", "br0", &filter];
    let mut capture = lab.start("underlay", &words);
    wait(Duration::from_secs(30), || {
        lab.try_exec(&format!("{node}-pod"), &["ping", "-nq", "-c1", "-W1", &to]);
        capture.try_wait().unwrap().is_some()
    });
    assert!(capture.wait().unwrap().success(), "no marked packet");
    lab.exec(&node, &["ovn-nbctl", "qos-del", &node]);
}

/// The third node's Northbound database listens for TLS only at this port; its node-agent is there, under whatever name
/// the node has.
fn northbound_over_tls(lab: &Standing) {
    let node = lab.node(2);
    let words = ["ss", "-Htnp", "state", "established", "dport = :6641"];
    let shown = lab.exec(&node, &words);
    let pid = lab.daemon_record(&node, "node-agent").get("pid").cloned();
    let agent = format!("\"node-agent\",pid={},", pid.unwrap_or_default());
    assert!(
        shown.contains(&agent),
        "no connection of node-agent of {node} to port 6641: {shown:?}"
    );
}

#[test]
fn each_daemon_that_is_left_out_fails_line_1_at_its_own_layer() {
    if !able() {
        return;
    }
    let expected = [
        ("cluster-manager", "object"),
        ("node-agent", "OVN"),
        ("frr-agent", "FRR"),
    ];
    for (daemon, layer) in expected {
        let lab = Standing::up_red(&["--without", daemon, "--wait", "12"]);
        lab.prove(&["--only", "1"]).assert_fails(1, layer);
    }
}
