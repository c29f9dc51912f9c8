//! The Service and policy features that the lanes do not cover.

use std::process::Command;

use crate::harness::{Standing, able, name};

/// Runs `test/services/traffic` in a new lab.
pub(crate) fn every_path_works(lab_options: &[&str], options: &[&str]) {
    if !able() {
        return;
    }
    let common = ["--pod-network", "--nodes", "2", "--families", "dual"];
    let _lab = Standing::up(&[&common, lab_options].concat());
    let mut command = Command::new("python3");
    command.current_dir("../services");
    command
        .args(["-B", "-m", "traffic", "../../hack/lab", name()])
        .args(options);
    assert!(command.status().unwrap().success());
}

#[test]
fn features_work_with_the_shared_gateway() {
    every_path_works(&["--gateway-mode", "shared"], &["--no-table"]);
}

#[test]
fn features_work_without_an_uplink() {
    every_path_works(&["--gateway-mode", "local"], &["--no-table", "--no-uplink"]);
}

/// No lane has a local gateway with an uplink.
#[test]
fn every_path_works_with_the_local_gateway() {
    every_path_works(&["--gateway-mode", "local"], &["--only", "table"]);
}
