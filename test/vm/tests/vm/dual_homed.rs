//! Nodes with a loopback address and unnumbered links to two leaves, on the kernel datapath.

use vm_tests::{in_lab, passed};

/// Seconds; the machine may be emulated.
const LIMIT: u32 = 2000;
const OPTIONS: &str =
    "--dual-homed --nodes 2 --no-prove --wait 400 --pod-network --families dual --datapath kernel";

/// The output has each fault's longest pause, which depends on the machine.
#[test]
fn all_connections_survive_ten_link_cuts_and_the_loss_of_a_leaf() {
    // `in_lab` would slow BFD down for a plain `LAB up`.
    let script = format!("LAB --json up --racks 2 {OPTIONS} && LAB --json cut-links");
    let Some(text) = in_lab(LIMIT, &script) else {
        return;
    };
    let events = passed(&text, "event");
    let count = |name| events.iter().filter(|event| **event == name).count();
    assert_eq!(
        ["carrier", "silent-link", "silent-leaf"].map(count),
        [6, 4, 1]
    );
}

#[test]
fn routed_and_geneve_networks_work_with_either_link() {
    let script = format!(
        "LAB up {OPTIONS} --network red=10.150.0.0/16/24,blue=geneve:10.151.0.0/16/24 || exit 1
        LAB prove --only source-addresses,network-isolation || exit 1
        for ports in 'up1 swp1' 'up1b swp1b'; do
            for port in $ports; do LAB exec underlay ip link set $port down; done
            for network in red blue; do
                peer=$(LAB exec n2-pod-$network ip -4 -brief address show ovn-udn1 | grep -o '10[.][0-9.]*')
                LAB exec n1-pod-$network ping -n -q -c 3 -w 60 -s 1400 $peer || exit 1
            done
            for port in $ports; do LAB exec underlay ip link set $port up; done
            until LAB status >/dev/null; do sleep 2; done
        done"
    );
    drop(in_lab(LIMIT, &script));
}
