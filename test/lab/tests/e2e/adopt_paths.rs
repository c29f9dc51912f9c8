//! Path probes and the direct path, under faults that BGP does not notice.
//!
//! In: dual-stack labs. Out: every event of `hack/lab failover --only adopt-paths` passes with the default probe interval,
//! build mode reports a filtering underlay, and `disable-snat-multiple-gws` opens nothing.
//! Not here: migration, restarts and repairs (`adopt_failover`).

use std::time::Duration;

use crate::cluster;
use crate::failover::assert_untranslated;
use crate::harness::{Standing, able, call, wait};

/// The default probe interval, with slow BFD so that only probes can cause a fallback.
const DUAL_STACK: [&str; 4] = ["--families", "dual", "--bfd-interval", "2000"];

fn assert_direct(lab: &Standing) {
    let checks = lab.prove(&["--only", "pod-to-pod,encapsulation,source-addresses,routes"]);
    checks.assert_all_hold();
    assert_eq!(checks.check("encapsulation").detail("/path"), "direct");
}

#[test]
fn traffic_recovers_from_each_fault_and_the_cause_is_reported() {
    if !able() {
        return;
    }
    let lab = Standing::up_with_default_bfd(&[&DUAL_STACK[..], &["--adopt"]].concat());
    let said = call(&["failover", "--only", "adopt-paths"]);
    assert_untranslated(&said, 10);
    let stopped = said.one("event", "daemons-stopped");
    assert_eq!(stopped.detail("/pings/lost"), 0);
    assert_eq!(stopped.detail("/udp/unanswered"), 0);
    assert_direct(&lab);
}

#[test]
fn build_mode_reports_an_underlay_that_filters_pod_addresses() {
    if !able() {
        return;
    }
    let lab = Standing::up_with_default_bfd(&DUAL_STACK);
    let node = lab.node(0);
    let reports = |status: &str, reason: &str| {
        let condition = || cluster::of_network(&node, "default", "PathsVerified");
        let matches = || condition().is_some_and(|now| now.0 == status && now.1 == reason);
        assert!(wait(Duration::from_secs(30), matches), "{:?}", condition());
    };
    reports("True", "Verified");
    let filter = "add table netdev fault; \
        add chain netdev fault port { type filter hook ingress device \"up1\" priority 0; }; \
        add rule netdev fault port ip saddr 10.128.0.0/16 drop; \
        add rule netdev fault port ip6 saddr fd01:128::/48 drop";
    lab.exec("underlay", &["nft", filter]);
    reports("False", "NoPeerReplies");
    let status = call(&["noverlay", "status"]);
    assert!(!status.good && status.text.contains("NoPeerReplies"));
    lab.exec("underlay", &["nft", "delete table netdev fault"]);
    reports("True", "Verified");
}

/// `check-access` includes an external host that has a route to the pods and must not reach them.
fn direct_and_closed_with_per_pod_snat(gateway_mode: &str) {
    if !able() {
        return;
    }
    let options = [
        "--adopt",
        "--disable-snat-multiple-gws",
        "--families",
        "dual",
    ];
    let lab = Standing::up(&[&options[..], &["--gateway-mode", gateway_mode]].concat());
    assert_direct(&lab);
    let access = call(&["check-access", "--only", "no-overlay"]);
    access.assert_all_hold();
    assert_eq!(access.passed("access"), ["no-overlay"; 3]);
}

#[test]
fn disable_snat_multiple_gws_opens_nothing_in_shared_gateway_mode() {
    direct_and_closed_with_per_pod_snat("shared");
}

#[test]
fn disable_snat_multiple_gws_opens_nothing_in_local_gateway_mode() {
    direct_and_closed_with_per_pod_snat("local");
}
