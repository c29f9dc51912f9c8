//! Two racks whose nodes have different AS numbers, and an EgressIP that moves between them.

use serde_json::json;

use super::{CHECKS, LIMIT, assert_healthy, list_neighbor_on_leaf2, shell, up};
use crate::cluster::{apply, must};
use crate::harness::{Standing, able, wait};

const ADDRESS: &str = "198.18.30.1";
const SERVER: &str = "import socket
server = socket.create_server(('', 8099))
while True:
    client, source = server.accept()
    client.send(source[0].encode())
    client.close()";
const CLIENT: &str = "import socket
print(socket.create_connection(('172.30.0.100', 8099), 2).recv(99).decode())";

fn patch(object: &str, path: &str, value: &serde_json::Value) {
    let patch = json!([{"op": "add", "path": path, "value": value}]).to_string();
    must(&[
        "patch",
        "--namespace=frr-k8s-system",
        object,
        "--type=json",
        "--patch",
        &patch,
    ]);
}

fn spine_has_path(lab: &Standing, prefix: &str, path: &str) -> bool {
    let vtysh = format!(
        "vtysh --vty_socket {}/frr -d bgpd",
        lab.dir("spine").display()
    );
    shell(
        lab,
        "spine",
        &format!("{vtysh} -c 'show bgp ipv4 unicast {prefix} bestpath'"),
    )
    .contains(path)
}

/// The source address that the external host sees.
fn source(lab: &Standing, pod: &str) -> Option<String> {
    let answer = lab.try_exec(pod, &["python3", "-c", CLIENT]);
    answer.good.then(|| answer.text.trim().to_owned())
}

#[test]
fn an_egress_ip_moves_between_racks_with_different_as_numbers() {
    if !able() {
        return;
    }
    // On the userspace datapath, the tunnel to the egress node needs an uplink.
    let lab = up("--racks 2 --pod-network --gateway-mode local");
    list_neighbor_on_leaf2(&lab, "172.30.2.2");
    patch(
        "frrconfiguration/rack-2",
        "/spec/bgp/routers/0/asn",
        &json!(64513),
    );
    assert!(wait(LIMIT, || spine_has_path(
        &lab,
        &lab.subnet(1),
        " 64513"
    )));
    assert_healthy();
    lab.prove(&CHECKS).assert_all_hold();

    let mut server = lab.start("outside", &["python3", "-c", SERVER]);
    patch(
        "routeadvertisements/racks",
        "/spec/advertisements/-",
        &json!("EgressIP"),
    );
    must(&["label", "node", "n2", "k8s.ovn.org/egress-assignable="]);
    apply(
        &lab,
        &json!({
            "apiVersion": "k8s.ovn.org/v1", "kind": "EgressIP", "metadata": {"name": "out"},
            "spec": {"egressIPs": [ADDRESS], "namespaceSelector": {}},
        }),
    );
    assert!(wait(LIMIT, || spine_has_path(&lab, ADDRESS, " 64513")));
    for pod in ["n1-pod", "n2-pod", "n3-pod"] {
        assert!(
            wait(LIMIT, || source(&lab, pod).as_deref() == Some(ADDRESS)),
            "{pod}"
        );
    }
    // From now on, a connection either fails or has that source.
    let connects = |pod| {
        wait(LIMIT, || {
            source(&lab, pod)
                .inspect(|seen| assert_eq!(seen, ADDRESS))
                .is_some()
        })
    };
    must(&["label", "node", "n1", "k8s.ovn.org/egress-assignable="]);
    shell(&lab, "underlay", "ip link set up2 down");
    assert!(connects("n3-pod") && connects("n1-pod"));
    // The spine uses both racks until the leaf's BFD session with n2 expires.
    assert!(wait(LIMIT, || spine_has_path(&lab, ADDRESS, " 64512")));
    shell(&lab, "underlay", "ip link set up2 up");
    assert!(connects("n2-pod"));
    assert_healthy();
    server.kill().unwrap();
    server.wait().unwrap();
}
