//! EVPN networks beside an external VTEP (`test/services/traffic`).

use std::process::Command;

use netlink::evpn::{Kernel, Vni};
use netns_tests::{in_namespace, ip, run};
use vm_tests::{in_lab, with_vrf};

/// Seconds; the machine may be emulated.
const LIMIT: u32 = 4000;

#[test]
fn tenants_reach_only_their_own_hosts() {
    let script = "LAB up --nodes 2 --no-prove --wait 400 --settings cni-routed --families dual --datapath kernel || exit 1
        set -- LAB
        cd ../services && python3 -B -m traffic $1 $3 --only evpn";
    drop(in_lab(LIMIT, script));
}

#[test]
fn policies_tell_the_hosts_of_a_bridged_network_from_its_pods() {
    let script = "LAB up --nodes 2 --no-prove --wait 400 --settings cni-routed --families dual --datapath kernel || exit 1
        set -- LAB
        cd ../services && python3 -B -m traffic $1 $3 --only evpn_bridged";
    drop(in_lab(LIMIT, script));
}

#[test]
fn tenants_work_with_either_link_of_a_dual_homed_node() {
    let script = "LAB up --dual-homed --nodes 2 --no-prove --wait 400 --pod-network --families dual --datapath kernel || exit 1
        set -- LAB
        cd ../services && python3 -B -m traffic $1 $3 --only evpn_dual_homed";
    drop(in_lab(LIMIT, script));
}

#[test]
fn an_ip_vrf_receives_without_bridging_also_after_a_repair() {
    with_vrf(
        "evpn::an_ip_vrf_receives_without_bridging_also_after_a_repair",
        || {
            in_namespace(|| async {
                ip("link set lo up");
                ip("link add blue up type vrf table 1001");
                let vni = Vni::new(1, false, 200, [127, 0, 0, 1].into(), "blue", 1450);
                // A VXLAN header, and an Ethernet header with the bridge's address.
                let mut frame = vec![
                    8, 0, 0, 0, 0, 0, 200, 0, 0x0a, 0x59, 127, 0, 0, 1, 2, 0, 0, 0, 0, 1, 8, 0,
                ];
                frame.resize(100, 0);
                for _ in ["created", "repaired"] {
                    Kernel::open().await.unwrap().ensure(&vni).await.unwrap();
                    let socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
                    socket.send_to(&frame, "127.0.0.1:4789").unwrap();
                    let shown = run(Command::new("tc")
                        .args("-s filter show dev ovn-k8s-ix1 ingress".split(' ')));
                    assert_eq!(shown.matches("mirred").count(), 1, "{shown}");
                    assert!(
                        shown.contains("Ingress Redirect to device ovn-k8s-ib1"),
                        "{shown}"
                    );
                    assert!(shown.contains(" 1 pkt (dropped 0"), "{shown}");
                    ip("link delete ovn-k8s-ib1");
                }
            })
        },
    );
}

#[test]
fn neighbor_suppression_is_off_also_after_an_upgrade() {
    with_vrf(
        "evpn::neighbor_suppression_is_off_also_after_an_upgrade",
        || {
            in_namespace(|| async {
                ip("link add blue up type vrf table 1001");
                ip("link add ovn-k8s-lp1 type dummy");
                for (is_mac_vrf, number, vxlan) in
                    [(false, 200, "ovn-k8s-ix1"), (true, 201, "ovn-k8s-lx1")]
                {
                    let vni = Vni::new(1, is_mac_vrf, number, [127, 0, 0, 1].into(), "blue", 1450);
                    for _ in ["created", "upgraded"] {
                        Kernel::open().await.unwrap().ensure(&vni).await.unwrap();
                        let shown = run(Command::new("ip").args(["-d", "link", "show", vxlan]));
                        assert!(shown.contains(" neigh_suppress off"), "{shown}");
                        assert!(shown.contains(" learning off"), "{shown}");
                        ip(&format!(
                            "link set {vxlan} type bridge_slave neigh_suppress on"
                        ));
                    }
                }
            })
        },
    );
}
