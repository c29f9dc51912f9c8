//! The fallback tunnel and live changes on the kernel datapath, for the default network and a user-defined one.

use crate::services::every_path_works;

const LAB: &str = "--network red=10.150.0.0/16/24+fd50::/48/64";
/// The first two also replace the BFD sessions, which stay down after a test removes the uplinks under a running FRR.
const STEPS: &str = "--only to_geneve to_no_overlay routing drain filtered policy_ports repaired";

#[test]
fn connections_survive_with_the_shared_gateway() {
    every_path_works(&format!("shared {LAB}"), STEPS);
}

#[test]
fn connections_survive_without_an_uplink() {
    every_path_works(&format!("local {LAB}"), &format!("--no-uplink {STEPS}"));
}
