//! `[no-overlay] external-access` in adopt mode, with packets from a host outside the cluster.
//!
//! In: a lab in either gateway mode. Out: pods are closed by default, open while the key is enabled, and see the client's address.
//! Not here: NetworkPolicies, which the simulator does not implement.

use std::time::Duration;

use crate::advertised::{is_seen, seen};
use crate::harness::{Standing, able, wait};

const LIMIT: Duration = Duration::from_secs(30);

/// Replaces the node-agent's configuration with `original` and this value of the key.
fn configure(lab: &Standing, node: &str, original: &str, value: &str) {
    let file = lab.config(node, "node-agent");
    let new = file.with_extension("new");
    let text = format!("{original}\n[no-overlay]\nexternal-access = {value}\n");
    std::fs::write(&new, text).unwrap();
    std::fs::rename(new, file).unwrap();
}

fn opens_and_closes(mode: &str) {
    if !able() {
        return;
    }
    let lab = Standing::up(&["--adopt", "--nodes", "2", "--gateway-mode", mode]);
    let (node, pod, client) = (lab.node(0), lab.pod(0).to_string(), lab.host(100));
    let (pods, peer_pods) = (format!("{node}-pod"), format!("{}-pod", lab.node(1)));
    let (subnet, address) = (lab.subnet(0), lab.address(0));
    let route = ["ip", "route", "replace", &subnet, "via", &address];
    lab.exec("outside", &route);
    let is_closed = || seen(("outside", None), &pod, &pods).is_none();
    let other_traffic_is_unchanged = || {
        is_seen((&pods, None), &client, "outside", &address);
        is_seen((&peer_pods, None), &pod, &pods, &lab.pod(1).to_string());
    };
    let ruleset = || lab.exec(&node, &["nft", "-s", "list", "table", "inet", "noverlay"]);
    other_traffic_is_unchanged();
    assert!(is_closed(), "open by default");

    let original = std::fs::read_to_string(lab.config(&node, "node-agent")).unwrap();
    configure(&lab, &node, &original, "enabled");
    is_seen(("outside", None), &pod, &pods, &client);
    other_traffic_is_unchanged();

    configure(&lab, &node, &original, "disabled");
    let is_removed = || !ruleset().contains("@internal-");
    assert!(wait(LIMIT, is_removed), "{}", ruleset());
    assert!(is_closed(), "still open: {}", ruleset());
    other_traffic_is_unchanged();
}

#[test]
fn pods_are_reachable_only_while_enabled_in_shared_gateway_mode() {
    opens_and_closes("shared");
}

#[test]
fn pods_are_reachable_only_while_enabled_in_local_gateway_mode() {
    opens_and_closes("local");
}
