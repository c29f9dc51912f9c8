//! Runs `test/services/traffic` on the kernel datapath, which adds SCTP, fragments and path MTU discovery for IPv6.

use vm_tests::in_lab;

/// Seconds; the machine may be emulated.
const LIMIT: u32 = 3000;

pub(crate) fn every_path_works(mode: &str, options: &str) {
    // `LAB` expands to the program, `--name` and the lab's name.
    let script = format!(
        "LAB up --nodes 2 --no-prove --wait 400 --pod-network --families dual --datapath kernel --gateway-mode {mode} || exit 1
        set -- LAB
        cd ../services && python3 -B -m traffic $1 $3 {options}"
    );
    drop(in_lab(LIMIT, &script));
}

#[test]
fn every_path_works_with_the_shared_gateway() {
    every_path_works("shared", "");
}

#[test]
fn every_path_works_with_the_local_gateway() {
    every_path_works("local", "");
}

#[test]
fn every_path_works_without_an_uplink() {
    every_path_works("local", "--no-uplink");
}
