//! Runs the commands of docs/racks.md as printed, on the overlays and real kubelets.

use std::io::{BufRead, BufReader};
use std::os::unix::fs::symlink;
use std::process::Child;

use super::{CHECKS, LIMIT, assert_healthy, list_neighbor_on_leaf2, shell, up};
use crate::cluster::must;
use crate::harness::{Standing, able, call, wait};

const GUIDE: &str = include_str!("../../../../../docs/racks.md");
const STREAMS: &str = include_str!("streams.py");
/// The Service `default/other`, whose endpoints are the lab's pods.
const CLUSTER_IP: &str = "10.254.0.20";

fn blocks() -> [&'static str; 5] {
    let blocks = GUIDE.split("```sh\n").skip(1);
    let blocks = blocks.map(|rest| rest.split_once("```").unwrap().0);
    blocks.collect::<Vec<_>>().try_into().unwrap()
}

/// Runs a block in the lab's directory, which has `cluster`.
fn run(lab: &Standing, block: &str) {
    if !lab.dir("docs").exists() {
        symlink(
            std::fs::canonicalize("../../docs").unwrap(),
            lab.dir("docs"),
        )
        .unwrap();
    }
    let (directory, tools) = (lab.dir(""), lab.record("/places/tools"));
    let script = format!(
        "exec 2>&1; cd {}; export BGP_PASSWORD=CHANGE-ME PATH={tools}:$PATH KUBECONFIG=underlay/admin.kubeconfig KUBECACHEDIR=underlay/kubectl-cache; set -x\n{block}",
        directory.display()
    );
    println!("{}", shell(lab, "underlay", &script));
}

/// Starts `streams.py` in a pod, and waits until it is ready.
fn start(lab: &Standing, pod: &str, arguments: &[&str]) -> Child {
    let stop = lab.dir("stop");
    let command = ["python3", "-u", "-c", STREAMS, stop.to_str().unwrap()];
    let mut child = lab.start(pod, &[&command, arguments].concat());
    let mut line = String::new();
    BufReader::new(child.stdout.as_mut().unwrap())
        .read_line(&mut line)
        .unwrap();
    assert_eq!(line, "ready\n");
    child
}

/// Replaces the lab's own configuration for the nodes of rack 1 with the example.
fn configure_leaf(lab: &Standing) {
    let vtysh = format!("vtysh --vty_socket {}/frr", lab.dir("leaf1").display());
    let script = format!(
        "{vtysh} -c configure -c 'router bgp' -c 'no bgp listen range 172.30.1.0/24 peer-group NODES-ipv4'
        {vtysh} -f ../../docs/examples/racks/leaf1.conf
        {vtysh} -c configure -c 'ip prefix-list FROM-NODES seq 20 permit 10.128.0.0/16 ge 24 le 24'
        # A busy machine needs slow BFD.
        {vtysh} -c configure -c 'router bgp' -c 'neighbor NODES bfd profile lab'"
    );
    shell(lab, "leaf1", &script);
    let password = "-c configure -c 'router bgp' -c 'neighbor NODES-ipv4 password CHANGE-ME'";
    let vtysh = vtysh.replace("/leaf1/", "/leaf2/");
    shell(lab, "leaf2", &format!("{vtysh} {password}"));
}

#[test]
fn a_cluster_grows_from_one_rack_to_two_without_breaking_a_connection() {
    if !able() {
        return;
    }
    let [label, peer, switch, join, _] = blocks();
    let lab = up("--racks 2 --routing managed --nodes 1 --kubelets --overlay cni");
    assert!(call(&["node", "add", "n2", "--rack", "1"]).has_step("pods-reachable"));
    must(&["label", "nodes", "--all", "rack-"]);
    assert_eq!(shell(&lab, "spine", "ip route show root 10.128.0.0/16"), "");
    let servers = ["n1-pod", "n2-pod"].map(|pod| start(&lab, pod, &[]));
    let client = start(&lab, "n1-pod", &[&lab.pod(1).to_string(), CLUSTER_IP]);
    configure_leaf(&lab);
    list_neighbor_on_leaf2(&lab, "172.30.2.2");
    for block in [label, peer, switch] {
        run(&lab, block);
    }
    assert!(call(&["node", "add", "n3", "--rack", "2"]).has_step("pods-reachable"));
    // The lab labels a new node, which kubeadm does not.
    must(&["label", "node", "n3", "rack-"]);
    must(&[
        "wait",
        "--for=condition=RoutesReady=false",
        "routeadvertisements/racks",
        "--timeout=2m",
    ]);
    run(&lab, join);
    assert_healthy();
    std::fs::write(lab.dir("stop"), "").unwrap();
    let result = client.wait_with_output().unwrap();
    println!("{}", String::from_utf8_lossy(&result.stdout));
    assert!(result.status.success(), "a connection broke");
    for mut server in servers {
        server.kill().unwrap();
        server.wait().unwrap();
    }
    lab.prove(&CHECKS).assert_all_hold();
}

#[test]
fn the_overlay_cni_routed_runs_on_dual_homed_nodes() {
    if !able() {
        return;
    }
    let [.., dual_homed] = blocks();
    let lab = up("--dual-homed --nodes 2 --underlay-mtu 9000 --kubelets --overlay cni-routed");
    must(&[
        "delete",
        "--namespace=frr-k8s-system",
        "frrconfiguration/dual-homed",
        "routeadvertisements/racks",
    ]);
    assert!(wait(LIMIT, || shell(&lab, "n1", "ip route show proto bgp")
        .is_empty()));
    for leaf in ["leaf1a", "leaf1b"] {
        let vtysh = format!("vtysh --vty_socket {}/frr", lab.dir(leaf).display());
        let words = "-c configure -c 'router bgp' -c 'neighbor NODES password CHANGE-ME'";
        shell(&lab, leaf, &format!("{vtysh} {words}"));
    }
    run(&lab, dual_homed);
    assert!(wait(LIMIT, || call(&["status"]).good));
    assert_healthy();
    assert_eq!(
        shell(&lab, "n1", "sysctl -n net.ipv4.fib_multipath_hash_policy"),
        "1\n"
    );
    assert!(shell(&lab, "n1-pod", "ip link show eth0").contains("mtu 9000"));
    call(&["cut-links", "--cuts", "2"]).assert_all_hold();
    lab.prove(&CHECKS).assert_all_hold();
    // The API server reaches the kubelets through the leaves, and they reply on mgmt0.
    lab.prove(&["--only", "workload"]).assert_all_hold();
}
