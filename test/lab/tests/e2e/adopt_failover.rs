//! Outages in adopt mode, judged against their limits.
//!
//! In: a lab with the OVN-Kubernetes simulator. Out: every event of `hack/lab failover --only adopt` passes on one path, and changes of
//! transport pass on both paths in both gateway modes. Not here: tests that judge only state (`beside`).

use crate::beside_writers;
use crate::failover::assert_untranslated;
use crate::harness::{Standing, able, call};

const SHARED_IPV4: &[&str] = &["--adopt"];
const LOCAL_IPV6: &[&str] = &["--adopt", "--gateway-mode", "local", "--families", "ipv6"];

/// The events that run in every configuration.
const TRANSPORT: [&str; 3] = ["rollback", "migrate", "drain"];

const RESTARTS: [&str; 7] = [
    "rolling",
    "agents-killed",
    "agents-terminated",
    "ovn-controllers-killed",
    "bridge-address",
    "agents-frozen",
    "policy-deleted",
];

/// What OVN-Kubernetes does.
const SIMULATED: [&str; 7] = [
    "pod-churn",
    "attachments-rewritten",
    "flows-replaced",
    "gateway-sync",
    "simulator-killed",
    "nat-recreated",
    "two-writers",
];

/// Deletions of what only the host path's packets pass.
const OF_HOST_PATH: [&str; 3] = ["acls-deleted", "ip-rule-deleted", "nftables-flushed"];

/// Runs events on the default path.
fn events_pass(options: &[&str], events: &[&str]) {
    if able() {
        run_events(options, events, "direct");
    }
}

/// Runs events on the host path, then checks who reaches the pods.
fn host_path_holds(options: &[&str], events: &[&str]) {
    if !able() {
        return;
    }
    let options = [options, &["--path", "host"]].concat();
    let _lab = run_events(&options, events, "host");
    let access = call(&["check-access", "--only", "no-overlay,no-overlay-no-snat"]);
    access.assert_all_hold();
    assert_eq!(access.passed("access").len(), 8);
}

/// Runs events in a new lab, then checks the network and that no writer touched the other's rows.
fn run_events(options: &[&str], events: &[&str], path: &str) -> Standing {
    let events = [&TRANSPORT, events].concat();
    let lab = Standing::up_with_default_bfd(options);
    let said = call(&["failover", "--only", "adopt", "--events", &events.join(",")]);
    assert_untranslated(&said, events.len());
    let checks = lab.prove(&["--only", "pod-to-pod,encapsulation,source-addresses,routes"]);
    checks.assert_all_hold();
    assert_eq!(checks.check("encapsulation").detail("/path"), path);
    beside_writers::nobody_writes_what_is_anothers(&lab);
    lab
}

#[test]
fn the_host_path_is_hitless_and_guarded_in_shared_gateway_mode() {
    host_path_holds(SHARED_IPV4, &OF_HOST_PATH);
}

#[test]
fn the_host_path_is_hitless_and_guarded_in_local_gateway_mode() {
    host_path_holds(LOCAL_IPV6, &[]);
}

#[test]
fn rollback_restarts_and_repairs_are_hitless() {
    events_pass(SHARED_IPV4, &RESTARTS);
}

#[test]
fn changes_by_ovn_kubernetes_are_hitless_with_local_gateways_and_ipv6() {
    events_pass(LOCAL_IPV6, &SIMULATED);
}

#[test]
fn the_tunnels_carry_pods_while_frr_or_a_node_is_away() {
    if !able() {
        return;
    }
    let _lab = Standing::up_with_default_bfd(SHARED_IPV4);
    assert_untranslated(&call(&["failover", "--only", "adopt-outages"]), 4);
}
