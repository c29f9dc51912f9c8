//! The fallback tunnel, drains and changes of transport and routing in build mode (`test/services/traffic/transport.py`).

use crate::services::every_path_works;

fn passes(lab: &str, traffic: &str) {
    every_path_works(
        &Vec::from_iter(lab.split(' ')),
        &Vec::from_iter(traffic.split(' ')),
    );
}

#[test]
fn connections_survive_with_the_shared_gateway() {
    passes(
        "--fallback",
        "--only filtered retained stale repaired drain to_geneve to_no_overlay routing",
    );
}

#[test]
fn connections_survive_in_a_network_that_started_on_geneve() {
    passes(
        "--transport geneve --gateway-mode local",
        "--only to_no_overlay to_geneve",
    );
}
