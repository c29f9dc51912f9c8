//! Adopt mode while a node's agent is not running, or cannot find the bridge.
//!
//! In: two-node labs with the simulator. Out: packets pass, and `status` and `why` claim no more than is known.
//! Not here: short restarts of the agents (`adopt_failover`).

use std::time::Duration;

use serde_json::{Value, json};

use crate::adopt_paths::connects;
use crate::beside::is_steered;
use crate::cluster::{kubectl, must};
use crate::harness::{Standing, able, call, command, wait};

const PATIENCE: Duration = Duration::from_secs(90);

fn until(what: &str, holds: impl FnMut() -> bool) {
    assert!(wait(PATIENCE, holds), "timed out: {what}");
}

fn noverlay(words: &[&str]) -> Value {
    let said = call(&[&["noverlay"], words, &["-o", "json"]].concat());
    let mut values = serde_json::Deserializer::from_str(&said.text).into_iter();
    values.next().unwrap().unwrap()
}

fn text<'a>(value: &'a Value, path: &str) -> &'a str {
    let found = value.pointer(path).and_then(Value::as_str);
    found.unwrap_or_default()
}

/// Waits until `status`, and `why` between two addresses, have this state.
fn assert_diagnosed(state: &str, from: &str, to: &str) {
    until(state, || {
        text(&noverlay(&["status"]), "/verdict/state") == state
            && text(&noverlay(&["why", from, to]), "/state") == state
    });
}

fn pings(lab: &Standing, namespace: &str, to: &str) -> bool {
    lab.try_exec(namespace, &["ping", "-nq", "-c1", "-W2", to])
        .good
}

/// Whether bgpd on the second node has the first node's subnet, and whether the kernel has it.
fn route(lab: &Standing) -> (bool, bool) {
    let (node, subnet) = (lab.node(1), lab.subnet(0));
    let sockets = lab.dir(&node).join("frr").display().to_string();
    let show = "show bgp ipv4 unicast json";
    let bgpd = ["vtysh", "-d", "bgpd", "--vty_socket", &sockets, "-c", show];
    let kernel = lab.exec(&node, &["ip", "route", "show", "proto", "bgp"]);
    let learned = lab.try_exec(&node, &bgpd).text;
    (learned.contains(&subnet), kernel.contains(&subnet))
}

fn set_boot(node: &str, boot: &str) {
    let patch = json!({"status": {"nodeInfo": {"bootID": boot}}}).to_string();
    let words = [
        "patch",
        "node",
        node,
        "--subresource=status",
        "--type=merge",
    ];
    must(&[&words[..], &["--patch", &patch]].concat());
}

/// The second node's agent is stopped, and its host has no rules.
fn assert_the_host_stays_on_geneve(lab: &Standing) {
    let (node, host, pod) = (lab.node(1), lab.address(1), lab.pod(0).to_string());
    until("only bgpd has the route", || route(lab) == (true, false));
    assert_diagnosed("Unknown", &host, &pod);
    assert_eq!(route(lab), (true, false));
    assert!(!lab.exec(&node, &["ip", "rule"]).contains("2901:"));
    assert!(pings(lab, &node, &pod), "the host has lost remote pods");
    assert!(connects(lab, 8001));
}

fn assert_the_agent_brings_the_route(lab: &Standing) {
    let (node, host, pod) = (lab.node(1), lab.address(1), lab.pod(0).to_string());
    until("the kernel has the route", || {
        assert!(pings(lab, &node, &pod), "the host has lost remote pods");
        route(lab).1
    });
    assert_diagnosed("Healthy", &host, &pod);
}

fn a_host_gets_pod_routes_only_after_its_rules(options: &[&str]) {
    if !able() {
        return;
    }
    let lab = Standing::up(&[&["--adopt", "--nodes", "2"], options].concat());
    let node = lab.node(1);
    let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap();
    assert!(call(&["transport", "geneve"]).good);
    let left = kubectl(&["get", "nodes,frrconfigurations", "-A", "-o", "json"]).to_string();
    assert!(!left.contains("host-rules"), "{left}");

    lab.daemon("stop", &node, "node-agent");
    let mut switch = command(&["transport", "no-overlay"]).spawn().unwrap();
    until("the first node steers", || is_steered(&lab, &lab.node(0)));
    // It would wait for the second node, and keep other commands out.
    switch.kill().unwrap();
    switch.wait().unwrap();
    assert_the_host_stays_on_geneve(&lab);
    lab.daemon("start", &node, "node-agent");
    assert_the_agent_brings_the_route(&lab);

    // A reboot removes the rules and the table, and keeps the annotation.
    lab.daemon("stop", &node, "node-agent");
    let reboot = "for pref in 2898 2900 2901; do ip rule del pref $pref; done; nft delete table inet noverlay";
    lab.exec(&node, &["sh", "-c", reboot]);
    set_boot(&node, "another");
    assert_the_host_stays_on_geneve(&lab);
    lab.daemon("start", &node, "node-agent");
    until("the rules are back", || {
        lab.exec(&node, &["ip", "rule"]).contains("2898:")
    });
    set_boot(&node, boot.trim());
    assert_the_agent_brings_the_route(&lab);
}

#[test]
fn a_host_gets_pod_routes_only_after_its_rules_with_managed_routing() {
    a_host_gets_pod_routes_only_after_its_rules(&["--families", "dual"]);
}

#[test]
fn a_host_gets_pod_routes_only_after_its_rules_with_unmanaged_routing() {
    a_host_gets_pod_routes_only_after_its_rules(&["--routing", "unmanaged"]);
}

/// Leaves the Northbound database as OVN-Kubernetes would recreate it.
const DELETE_ROWS: &str = r#"set -e
for priority in 1010 1011 1012 1013; do ovn-nbctl lr-policy-del ovn_cluster_router $priority; done
ovn-nbctl pg-del noverlay_mp_default
ovn-nbctl --if-exists lr-del noverlay_gr_default -- --if-exists ls-del noverlay_ext_default
ovn-nbctl --wait=hv sync
"#;

fn peers_return_to_geneve(path: &str) {
    if !able() {
        return;
    }
    let lab = Standing::up(&["--adopt", "--nodes", "2", "--path", path]);
    let (peer, node) = (lab.node(0), lab.node(1));
    let (near, far) = (lab.pod(1).to_string(), lab.pod(0).to_string());
    let is_on_host_path = || {
        let words = "get address_set noverlay_routed_default_v4 addresses";
        let set = lab.exec(&peer, &["sh", "-c", &format!("ovn-nbctl {words}")]);
        set.contains(&lab.subnet(1))
    };
    until("the host path is ready", is_on_host_path);
    lab.daemon("stop", &node, "node-agent");
    lab.exec(&node, &["sh", "-c", DELETE_ROWS]);
    until("the peer leaves the host path", || !is_on_host_path());
    until("pods reach each other", || {
        pings(&lab, &format!("{node}-pod"), &far)
    });
    assert!(connects(&lab, 8001));
    assert_diagnosed("Unknown", &near, &far);

    lab.daemon("start", &node, "node-agent");
    until("the host path is ready again", is_on_host_path);
    assert_diagnosed("Healthy", &near, &far);
    assert!(pings(&lab, &format!("{node}-pod"), &far));
    let object = kubectl(&["get", "node", &node, "-o", "json"]).to_string();
    assert!(!object.contains("agent-silent"), "{object}");
}

#[test]
fn peers_return_to_geneve_if_a_silent_node_loses_its_direct_path() {
    peers_return_to_geneve("auto");
}

#[test]
fn peers_return_to_geneve_if_a_silent_node_has_only_the_host_path() {
    peers_return_to_geneve("host");
}

#[test]
fn the_bridge_is_that_of_ovn_kubernetes_and_status_names_a_missing_one() {
    if !able() {
        return;
    }
    let lab = Standing::up(&["--adopt", "--nodes", "2"]);
    let (node, near, far) = (lab.node(1), lab.pod(1).to_string(), lab.pod(0).to_string());
    let restart = || ["stop", "start"].map(|action| lab.daemon(action, &node, "node-agent"));
    let file = lab.config(&node, "node-agent");
    let config = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, config + "\n[gateway]\ninterface = eth0\n").unwrap();
    restart();
    // Only a working agent restores this.
    lab.exec(&node, &["sh", "-c", DELETE_ROWS]);
    until("the node steers", || is_steered(&lab, &node));
    assert_diagnosed("Healthy", &near, &far);
    assert!(connects(&lab, 8001));

    let key = "k8s.ovn.org/l3-gateway-config";
    let object = kubectl(&["get", "node", &node, "-o", "json"]);
    let gateway = object["metadata"]["annotations"][key].as_str().unwrap();
    let annotation = format!("{key}={}", gateway.replace("br-ex", "breth9"));
    must(&["annotate", "--overwrite", "node", &node, &annotation]);
    restart();
    until("status names the bridge", || {
        let status = noverlay(&["status"]);
        text(&status, "/verdict/findings/0/message").contains("bridge breth9 does not exist")
    });
}
