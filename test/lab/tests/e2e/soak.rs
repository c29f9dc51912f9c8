//! A short run of `hack/lab soak` in each mode.

use crate::harness::{Standing, able, call};

fn assert_survives(mode: &str) {
    if !able() {
        return;
    }
    let _lab = Standing::up(&[mode, "--families", "dual"]);
    call(&["soak", "--minutes", "2", "--seed", "3"]).assert_all_hold();
}

#[test]
fn the_pod_network_survives_random_faults() {
    assert_survives("--settings=cni-routed");
}

#[test]
fn adopt_mode_survives_random_faults() {
    assert_survives("--adopt");
}
