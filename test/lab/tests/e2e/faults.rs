//! `noverlay status`, `noverlay why` and the alert NoverlayNodesUnreachable agree with the packets under faults.
//!
//! In: three-node labs with the default BFD and probe intervals. Out: every selected fault of `hack/lab faults` passes.
//! Not here: how long traffic pauses (`failover`, `adopt_paths`).

use crate::harness::{Standing, able, call};

/// The number of faults that `hack/lab faults` injects by default.
const ALL: usize = 28;

/// Starts a lab with these options, and injects the named faults, or all if none is named.
fn assert_diagnosed(options: &[&str], only: &[&str]) {
    if !able() {
        return;
    }
    let _lab = Standing::up_with_default_bfd(options);
    let (said, count) = if only.is_empty() {
        (call(&["faults"]), ALL)
    } else {
        (call(&["faults", "--only", &only.join(",")]), only.len())
    };
    said.assert_all_hold();
    assert_eq!(said.passed("fault").len(), count);
}

#[test]
fn every_fault_is_diagnosed_in_build_mode() {
    assert_diagnosed(&[], &[]);
}

#[test]
fn every_fault_is_diagnosed_in_adopt_mode() {
    assert_diagnosed(&["--adopt"], &[]);
}

#[test]
fn host_faults_are_diagnosed_on_the_host_path() {
    let faults = [
        "controller-hangs-session",
        "agent-hangs-session",
        "specific-route",
        "forward-chain",
    ];
    assert_diagnosed(&["--adopt", "--path", "host"], &faults);
}

#[test]
fn host_faults_are_diagnosed_with_the_local_gateway() {
    let faults = [
        "bgp-blocked",
        "specific-route",
        "forward-chain",
        "bridge-forwarding-off",
        "forwarding-off",
        "strict-rp-filter",
    ];
    assert_diagnosed(&["--settings=cni-routed"], &faults);
}
