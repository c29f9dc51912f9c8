//! The steps of `test/services/traffic` that need the kernel datapath and are in no lane.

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
fn conntrack_path_mtu_and_changes_of_routing_work() {
    every_path_works(
        "shared --network red=10.150.0.0/16/24+fd50::/48/64",
        "--only tracked_once one_way_udp path_mtu routing drain",
    );
}
