//! Path probes and the direct path, under faults that BGP does not notice.
//!
//! In: dual-stack labs. Out: every event of `hack/lab failover --only adopt-paths` passes with the default probe interval,
//! NodePorts capture no pod traffic, and `disable-snat-multiple-gws` opens nothing.
//! Not here: migration, restarts and repairs (`adopt_failover`).

use std::io::Read;
use std::process::Stdio;
use std::time::Duration;

use serde_json::json;

use crate::adopt_tunneled as tunneled;
use crate::cluster;
use crate::failover::assert_untranslated;
use crate::harness::{Standing, able, call, wait};
use crate::test_node::tool_in;

/// The default probe interval, with slow BFD so that only probes can cause a fallback.
const DUAL_STACK: [&str; 4] = ["--families", "dual", "--bfd-interval", "2000"];

fn assert_direct(lab: &Standing) {
    let checks = lab.prove(&["--only", "pod-to-pod,encapsulation,source-addresses,routes"]);
    checks.assert_all_hold();
    assert_eq!(checks.check("encapsulation").detail("/path"), "direct");
}

#[test]
fn traffic_recovers_from_each_fault_and_the_cause_is_reported() {
    if !able() {
        return;
    }
    let lab = Standing::up_with_default_bfd(&[&DUAL_STACK[..], &["--adopt"]].concat());
    let said = call(&["failover", "--only", "adopt-paths"]);
    assert_untranslated(&said, 10);
    let stopped = said.one("event", "daemons-stopped");
    assert_eq!(stopped.detail("/pings/lost"), 0);
    assert_eq!(stopped.detail("/udp/unanswered"), 0);
    assert_direct(&lab);
    tunneled::assert_large_datagrams_pass(&lab);
}

/// Whether the first node's pod can connect to this port of the second node's pod.
pub(crate) fn connects(lab: &Standing, port: u16) -> bool {
    let server = format!(
        "import socket\ns = socket.create_server(('', {port}))\nprint(flush=True)\ns.accept()[0].send(b'pod')"
    );
    let client = format!(
        "import socket\nprint(socket.create_connection(('{}', {port}), 2).recv(9).decode())",
        lab.pod(1)
    );
    let mut server = tool_in(&format!("{}-pod", lab.node(1)), &["python3", "-c", &server]);
    let mut server = server.stdout(Stdio::piped()).spawn().unwrap();
    let listens = server.stdout.as_mut().unwrap().read_exact(&mut [0]);
    let reply = lab.try_exec(&format!("{}-pod", lab.node(0)), &["python3", "-c", &client]);
    server.kill().unwrap();
    server.wait().unwrap();
    listens.unwrap();
    reply.text.trim() == "pod"
}

/// Has the simulator keep the flow that OVN-Kubernetes has for a NodePort.
fn add_node_port_flow(lab: &Standing, node: &str, port: u16) {
    let number = |name: &str| lab.exec(node, &["ovs-vsctl", "get", "interface", name, "ofport"]);
    let (uplink, patch) = (
        number("eth0"),
        number(&format!("patch-br-ex_{node}-to-br-int")),
    );
    let (uplink, patch) = (uplink.trim(), patch.trim());
    let flow = format!("priority=110,tcp,in_port={uplink},tp_dst={port} actions=output:{patch}");
    let (file, new) = (
        lab.dir(node).join("br-ex.flows"),
        lab.dir(node).join("new.flows"),
    );
    let flows = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&new, format!("{flows}\n{flow}\n")).unwrap();
    std::fs::rename(new, file).unwrap();
    let bridge = format!("unix:{}/ovs/br-ex.mgmt", lab.dir(node).display());
    lab.exec(
        node,
        &["ovs-ofctl", "-O", "OpenFlow15", "add-flow", &bridge, &flow],
    );
}

#[test]
fn pods_receive_traffic_for_a_port_number_that_is_also_a_node_port() {
    // The lab's API server allows this port, which is below the default range.
    const UNUSUAL: u16 = 29_999;
    if !able() {
        return;
    }
    let lab = Standing::up(&["--adopt", "--nodes", "2"]);
    assert_direct(&lab);
    assert!(connects(&lab, UNUSUAL));
    for port in [UNUSUAL, 30_500] {
        add_node_port_flow(&lab, &lab.node(1), port);
    }
    assert!(connects(&lab, 30_500), "the default range needs no Service");
    let becomes = |expected| {
        wait(Duration::from_secs(30), || {
            connects(&lab, UNUSUAL) == expected
        })
    };
    assert!(becomes(false), "the flow captures nothing");
    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": "unusual", "namespace": "default"},
        "spec": {"type": "NodePort", "ports": [{"port": 80, "nodePort": UNUSUAL}]},
    });
    cluster::apply(&lab, &service);
    assert!(becomes(true), "the port has not moved to Geneve");
    cluster::must(&["delete", "service", "unusual"]);
    assert!(becomes(false), "the port has not left Geneve");
}

/// `check-access` includes an external host that has a route to the pods and must not reach them.
fn direct_and_closed_with_per_pod_snat(gateway_mode: &str) {
    if !able() {
        return;
    }
    let options = [
        "--adopt",
        "--disable-snat-multiple-gws",
        "--families",
        "dual",
    ];
    let lab = Standing::up(&[&options[..], &["--gateway-mode", gateway_mode]].concat());
    assert_direct(&lab);
    let access = call(&["check-access", "--only", "no-overlay"]);
    access.assert_all_hold();
    assert_eq!(access.passed("access"), ["no-overlay"; 3]);
    std::thread::scope(|scope| {
        scope.spawn(|| tunneled::assert_the_mac_address_is_announced(&lab));
        tunneled::assert_large_datagrams_pass(&lab);
        tunneled::assert_an_egress_ip_keeps_the_pods_address(&lab);
    });
}

#[test]
fn disable_snat_multiple_gws_opens_nothing_in_shared_gateway_mode() {
    direct_and_closed_with_per_pod_snat("shared");
}

#[test]
fn disable_snat_multiple_gws_opens_nothing_in_local_gateway_mode() {
    direct_and_closed_with_per_pod_snat("local");
}
