//! Labs with a spine and leaves: racks in both modes, dual-homed nodes, and docs/racks.md.

mod egress;
mod guide;

use std::time::Duration;

use serde_json::json;

use crate::cluster;
use crate::harness::{Standing, able, call, wait};

const LIMIT: Duration = Duration::from_secs(120);
const CHECKS: [&str; 2] = ["--only", "pod-to-pod,encapsulation,source-addresses,routes"];

fn up(options: &str) -> Standing {
    Standing::up(&options.split(' ').collect::<Vec<_>>())
}

fn shell(lab: &Standing, host: &str, script: &str) -> String {
    lab.exec(host, &["sh", "-ec", script])
}

/// Replaces the listen range of rack 2 with one neighbor. During a graceful restart, FRR 10.7 refuses a dynamic neighbor.
fn list_neighbor_on_leaf2(lab: &Standing, address: &str) {
    let vtysh = |commands: &str| {
        let socket = lab.dir("leaf2").join("frr");
        let script = format!("vtysh --vty_socket {} {commands}", socket.display());
        shell(lab, "leaf2", &script)
    };
    let configure = |line: &str| vtysh(&format!("-c configure -c 'router bgp' -c '{line}'"));
    configure("no bgp listen range 172.30.2.0/24 peer-group NODES-ipv4");
    // bgpd removes the dynamic neighbor later, and would then delete the new neighbor's BFD session.
    let is_removed = || !vtysh("-c 'show bfd peers brief'").contains(&format!("{address} "));
    assert!(wait(LIMIT, is_removed));
    configure(&format!("neighbor {address} peer-group NODES-ipv4"));
}

fn assert_healthy() {
    let is_healthy = || {
        std::thread::sleep(Duration::from_secs(1));
        call(&["noverlay", "status"]).text.starts_with("Healthy")
    };
    assert!(wait(LIMIT, is_healthy));
}

#[test]
fn two_racks_pass_all_checks_through_the_spine() {
    if !able() {
        return;
    }
    let lab = up("--racks 2 --pod-network --families dual");
    lab.prove(&["--quiet", "10"]).assert_all_hold();
    assert_healthy();
    shell(&lab, "spine", "ip link set leaf2 down");
    let reaches = |node| {
        lab.try_exec(
            "n1-pod",
            &["ping", "-c1", "-w3", &lab.pod(node).to_string()],
        )
        .good
    };
    assert_eq!([1, 2].map(reaches), [false, true]);
}

#[test]
fn dual_homed_nodes_pass_all_checks_and_keep_their_connections() {
    if !able() {
        return;
    }
    let lab =
        up("--racks 2 --dual-homed --nodes 2 --pod-network --families dual --bfd-interval 1000");
    lab.prove(&["--quiet", "10"]).assert_all_hold();
    let cuts = call(&["cut-links", "--cuts", "3"]);
    cuts.assert_all_hold();
    assert_eq!(cuts.one("event", "silent-leaf").detail("/streams"), 48);
    assert_existing_routes_get_the_source(&lab);
    assert_healthy();
}

fn assert_existing_routes_get_the_source(lab: &Standing) {
    let annotate = |value| {
        let annotation = format!("noverlay.io/advertise-node-address={value}");
        cluster::must(&[
            "annotate",
            "--overwrite",
            "--namespace=frr-k8s-system",
            "frrconfiguration/dual-homed",
            &annotation,
        ]);
    };
    let has_sources = |count| {
        let routes = shell(lab, "n1", "ip route show default; ip -6 route show default");
        routes.matches("nexthop").count() == 4 && routes.matches(" src ").count() == count
    };
    let vtysh = |arguments| {
        shell(
            lab,
            "n1",
            &format!(
                "vtysh --vty_socket {}/frr {arguments}",
                lab.dir("n1").display()
            ),
        )
    };
    annotate(false);
    assert!(wait(LIMIT, || !vtysh("-d zebra -c 'show route-map'")
        .contains("noverlay-node-address")));
    vtysh("-d bgpd -c 'clear bgp *'");
    assert!(wait(LIMIT, || has_sources(0)));
    annotate(true);
    assert!(wait(LIMIT, || has_sources(2)));
}

#[test]
fn adopt_mode_takes_the_host_path_between_racks_and_over_another_link() {
    if !able() {
        return;
    }
    let lab = up("--racks 2 --adopt --families dual");
    let checks = lab.prove(&CHECKS);
    checks.assert_all_hold();
    assert_eq!(
        checks.check("encapsulation").detail("/path"),
        "direct and host"
    );
    peer_over_another_link(&lab);
    let received = || -> u32 {
        let count = shell(&lab, "n2", "cat /sys/class/net/side/statistics/rx_bytes");
        count.trim().parse().unwrap()
    };
    for pod in lab.pod_addresses(1) {
        let uses_link = wait(LIMIT, || {
            let before = received();
            let ping = lab.try_exec(
                "n1-pod",
                &[
                    "ping",
                    "-c100",
                    "-i0.01",
                    "-s1300",
                    "-w10",
                    &pod.to_string(),
                ],
            );
            ping.good && received() - before >= 130_000
        });
        assert!(uses_link, "to {pod}");
    }
    lab.prove(&["--only", "pod-to-pod,source-addresses,routes"])
        .assert_all_hold();
    assert_healthy();
    assert_other_link_is_guarded(&lab);
}

/// Connects n1 and n2 directly. The unnumbered session has a shorter AS path than the leaves.
fn peer_over_another_link(lab: &Standing) {
    let peer = format!("nvl-{}-n2", crate::harness::name());
    shell(
        lab,
        "n1",
        &format!("ip link add side type veth peer name side netns {peer}"),
    );
    for node in ["n1", "n2"] {
        shell(lab, node, "ethtool -K side tx off; ip link set side up");
    }
    let nodes = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": ["n1", "n2"]});
    let neighbor = json!({"interface": "side", "asn": 64512, "connectTime": "2s"});
    let object = json!({
        "apiVersion": "frrk8s.metallb.io/v1beta1", "kind": "FRRConfiguration",
        "metadata": {"name": "side", "namespace": "frr-k8s-system", "labels": {"routing": "racks"}},
        "spec": {"nodeSelector": {"matchExpressions": [nodes]}, "bgp": {"routers": [{"asn": 64512, "neighbors": [neighbor]}]}},
    });
    cluster::apply(lab, &object);
}

/// A host on that link reaches the node and its host ports, but not its pods.
fn assert_other_link_is_guarded(lab: &Standing) {
    shell(lab, "n2", "ip address add 198.51.100.2/24 dev side");
    let client = "ip address add 198.51.100.1/24 dev side
        ip route add default via 198.51.100.2 table 50
        ip rule add pref 10 from 198.51.100.1 lookup 50
        nft 'table ip client { chain out { type filter hook output priority raw; ip saddr 198.51.100.1 notrack; }; }'";
    shell(lab, "n1", client);
    let reaches = |to: &str| {
        lab.try_exec("n1", &["ping", "-c1", "-w3", "-I", "198.51.100.1", to])
            .good
    };
    let pod = lab.pod(1).to_string();
    let host_port = format!(
        "nft 'table ip runtime {{ chain ports {{ type nat hook prerouting priority dstnat; ip daddr 198.51.100.9 dnat to {pod}; }}; }}'"
    );
    shell(lab, "n2", &host_port);
    shell(lab, "n2", "ip address add 198.51.100.9/24 dev side");
    let is_guarded = || reaches("198.51.100.2") && reaches("198.51.100.9") && !reaches(&pod);
    assert!(is_guarded());
    lab.daemon("stop", "n2", "node-agent");
    shell(lab, "n2", "nft delete table inet noverlay");
    assert!(
        reaches(&pod),
        "something other than the guard drops the packets"
    );

    let unit = include_str!("../../../../docs/examples/noverlay-boot-guard.service");
    let command = unit.lines().find_map(|x| x.strip_prefix("ExecStart="));
    shell(lab, "n2", command.unwrap());
    let rest =
        "for v in 4 6; do ip -$v rule flush protocol 78; ip -$v route flush table 2900000000; done";
    shell(lab, "n2", rest);
    assert!(is_guarded(), "at boot");

    // Without ovn-northd, the agent does not get as far as its own guard.
    lab.daemon("stop", "n2", "ovn-northd");
    let socket = lab.dir("n2").join("ovs/ovnnb_db.sock");
    let pending = format!(
        "ovn-nbctl --db=unix:{} set NB_Global . nb_cfg=100000",
        socket.display()
    );
    shell(lab, "n2", &pending);
    lab.daemon("start", "n2", "node-agent");
    let tables = || shell(lab, "n2", "nft list tables");
    assert!(is_guarded(), "while the agent waits");
    assert!(!tables().contains("inet noverlay\n"), "{}", tables());
    lab.daemon("start", "n2", "ovn-northd");
    assert!(wait(LIMIT, || !tables().contains("noverlay-boot")));
    assert!(is_guarded(), "{}", tables());
}
