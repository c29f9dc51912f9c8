//! The labs of the gate: one for each mode and one with the settings of `cni-routed`, all dual-stack.
//!
//! They judge state and order, never loss or speed. The shards repeat these scenarios with their limits.

use std::time::Duration;

use crate::harness::{Said, Standing, able, call, seed};
use crate::{beside, repairs, sabotage, unsupported_bridge, without_sockets};

/// Long enough for a busy machine.
const DEADLINE: Duration = Duration::from_secs(30);

/// Runs every check that applies to a lab without user-defined networks. Returns the result of `steady-state` for the caller to
/// assert last: it is known to fail on FRR 10, and that must not hide the later steps.
/// `path` is the path that pod traffic must take in adopt mode.
fn run_checks(lab: &Standing, path: Option<&str>) -> Said {
    let names = "pod-to-pod,encapsulation,source-addresses,bulk-tcp,routes,node-join,withdrawal";
    let checks = lab.prove(&["--only", names, "--patience", "90"]);
    checks.assert_all_hold();
    assert_eq!(checks.passed("check").join(","), names);
    assert_eq!(checks.check("pod-to-pod").detail("/families"), 2);
    if let Some(path) = path {
        assert_eq!(checks.check("encapsulation").detail("/path"), path);
    } else {
        let pings = checks.check("pod-to-pod");
        assert_eq!([pings.detail("/pairs"), pings.detail("/pings")], [6, 36]);
        assert_eq!(checks.check("routes").detail("/imported_routes"), 4);
    }
    lab.prove(&["--only", "steady-state", "--quiet", "5"])
}

#[test]
fn build_mode_routes_pods_and_repairs_its_state() {
    if !able() {
        return;
    }
    let lab = Standing::up(&["--families", "dual", "--seed", &seed().to_string()]);
    let steady_state = run_checks(&lab, None);
    repairs::rows::broken_by_hand(&lab, DEADLINE);
    repairs::kernel_broken_by_hand(&lab, DEADLINE);
    unsupported_bridge::is_refused_and_keeps_its_flows(&lab, DEADLINE);
    crate::beside_features::ipsec_is_reported_in_build_mode(&lab, &lab.node(0));
    // Controls: the checks above can fail.
    sabotage::exemption_set_emptied(&lab);
    sabotage::route_deleted(&lab);
    sabotage::host_rule_removed(&lab);
    steady_state.assert_all_hold();
}

#[test]
fn build_mode_attaches_pods_through_the_plugin() {
    if !able() {
        return;
    }
    let lab = Standing::up(&[
        "--settings=cni-routed",
        "--nodes",
        "2",
        "--families",
        "dual",
    ]);
    lab.prove(&["--only", "pod-to-pod,source-addresses"])
        .assert_all_hold();
    crate::cni::add_check_and_del(&lab);
    crate::bundle::has_no_secrets_and_gives_the_same_verdict(&lab);
}

#[test]
fn adopt_mode_migrates_rolls_back_and_uninstalls() {
    if !able() {
        return;
    }
    let lab = Standing::up(&["--adopt", "--families", "dual"]);
    let steady_state = run_checks(&lab, Some("direct"));
    without_sockets::the_agent_reports_that_it_cannot_query_frr(&lab);
    let events = "rollback,agents-killed,policy-deleted,acls-deleted";
    // The rollback is followed by a migration, which is a fifth event.
    call(&[
        "failover",
        "--only",
        "adopt",
        "--state-only",
        "--events",
        events,
    ])
    .assert_events(5);
    let access = call(&["check-access", "--only", "no-overlay"]);
    access.assert_all_hold();
    assert_eq!(access.passed("access"), ["no-overlay"; 4]);
    beside::uninstalled(&lab);
    steady_state.assert_all_hold();
}
