//! Loose isolation without SNAT: the underlay connects the networks' pods, but not their Services.

use vm_tests::{in_lab, tables};

/// Seconds; the machine may be emulated.
const LIMIT: u32 = 2000;

const SCRIPT: &str = "
LAB up --nodes 2 --no-prove --wait 400 --datapath kernel --gateway-mode shared --outbound-snat disabled --isolation loose --network red=10.150.0.0/16/24,blue=10.151.0.0/16/24
LAB --json prove --only 9
";

#[test]
fn loose_isolation_opens_only_the_pods_of_other_networks() {
    let Some(text) = in_lab(LIMIT, SCRIPT) else {
        return;
    };
    let cells = tables(&text).remove(0);
    for (from, to, expected) in [
        ("red", "pods of default", "all"),
        ("red", "pods of blue", "all"),
        ("red", "Service of red", "all"),
        ("red", "Service kube-system/kube-dns", "all"),
        ("red", "Service default/other", "none"),
        ("red", "Service of blue", "none"),
        ("hosts", "pods of red", "none"),
    ] {
        assert_eq!(cells[&(from, to)], expected, "{from} to {to}");
    }
}
