//! WireGuard with three nodes. The lanes have only two.

use vm_tests::in_lab;

/// Seconds; the machine may be emulated.
const LIMIT: u32 = 3000;

/// `LAB` expands to the program, `--name` and the lab's name.
const SCRIPT: &str = "
cp -r ../../manifests /tmp/manifests
export NOVERLAY_MANIFESTS=/tmp/manifests/overlays/standalone
LAB up --nodes 3 --no-prove --wait 400 --settings cni-routed --families ipv6 --datapath kernel || exit 1
set -- LAB
cd ../services && python3 -B -m traffic.encryption $1 $3 /tmp/manifests/overlays/cni-routed/noverlay.conf
";

#[test]
fn connections_survive_the_steps_and_nothing_crosses_in_clear_text() {
    drop(in_lab(LIMIT, SCRIPT));
}
