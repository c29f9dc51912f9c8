//! Traffic that adopt mode must keep on Geneve.
//!
//! In: a dual-stack lab on the direct path. Out: assertions on large datagrams, hosts' traffic, and pods with an EgressIP.
//! Not here: starting the labs (`adopt_paths`).

use std::io::Read;
use std::net::IpAddr;
use std::process::Stdio;
use std::time::Duration;

use crate::harness::{Standing, wait};
use crate::test_node::{TestNode, tool_in};

/// Binds all addresses, so the kernel selects the reply's source. Replies with the client's address, padded to the request's size.
const SERVER: &str = "
import socket
s = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
s.bind(('::', 8081))
print(flush=True)
data, peer = s.recvfrom(65535)
s.sendto(peer[0].removeprefix('::ffff:').encode().ljust(len(data)), peer)
";
const CLIENT: &str = "
import socket, sys
s = socket.socket(socket.AF_INET6 if ':' in sys.argv[1] else socket.AF_INET, socket.SOCK_DGRAM)
s.settimeout(5)
s.connect((sys.argv[1], 8081))
s.send(bytes(int(sys.argv[2])))
print(s.recv(65535).decode().strip())
";

/// A network namespace and its address in the pod network.
type End = (String, IpAddr);

/// A node's pod and host, in the family with this index.
fn ends(lab: &Standing, node: usize, family: usize) -> [End; 2] {
    let pod = *lab.pod_addresses(node).get(family).unwrap();
    let management = match pod {
        IpAddr::V4(ip) => IpAddr::V4((ip.to_bits() & !0xff | 2).into()),
        IpAddr::V6(ip) => IpAddr::V6((ip.to_bits() & !0xff | 2).into()),
    };
    let name = lab.node(node);
    [(format!("{name}-pod"), pod), (name, management)]
}

/// Whether one datagram arrives with the client's address, and is answered.
fn is_answered(client: &End, server: &End, size: u16) -> bool {
    let mut child = tool_in(&server.0, &["python3", "-c", SERVER]);
    let mut child = child.stdout(Stdio::piped()).spawn().unwrap();
    let listens = child.stdout.as_mut().unwrap().read_exact(&mut [0]);
    let (address, size) = (server.1.to_string(), size.to_string());
    let reply = tool_in(&client.0, &["python3", "-c", CLIENT, &address, &size]).output();
    child.kill().unwrap();
    child.wait().unwrap();
    listens.unwrap();
    String::from_utf8_lossy(&reply.unwrap().stdout).trim() == client.1.to_string()
}

/// Datagrams above the pod MTU pass at the first attempt, between the pods and hosts of two nodes.
pub(crate) fn assert_large_datagrams_pass(lab: &Standing) {
    for family in 0..2 {
        let [clients, servers] = [0, 1].map(|node| ends(lab, node, family));
        // The userspace datapath drops tunneled packets until it has resolved the peer's MAC address.
        let has_tunnel = || is_answered(&clients[1], &servers[0], 64);
        assert!(wait(Duration::from_secs(30), has_tunnel));
        for client in &clients {
            for server in &servers {
                for size in [64, 1400, 2700] {
                    let passes = is_answered(client, server, size);
                    assert!(passes, "{size} bytes from {client:?} to {server:?}");
                }
            }
        }
    }
}

/// Writes OVN-Kubernetes' rows for an EgressIP of the first node's pod on the second node. Needs per-pod SNAT.
pub(crate) fn assert_an_egress_ip_keeps_the_pods_address(lab: &Standing) {
    let [[client, _], [server, _]] = [0, 1].map(|node| ends(lab, node, 0));
    let (home, egress) = (TestNode::of(lab, 0), TestNode::of(lab, 1));
    let (pod, router) = (client.1.to_string(), egress.router());
    egress.nbctl(&[
        "--wait=hv",
        "lr-nat-add",
        &router,
        "snat",
        &lab.host(201),
        &pod,
    ]);
    let becomes = |expected| {
        wait(Duration::from_secs(30), || {
            is_answered(&client, &server, 64) == expected
        })
    };
    assert!(becomes(false), "the egress node translates nothing");
    home.nbctl(&[
        "create",
        "address_set",
        "name=a8519615025667110816",
        &format!("addresses={pod}"),
        r#"external_ids={ip-family=v4,network=default,"k8s.ovn.org/name"=egressip-served-pods,"k8s.ovn.org/owner-type"=EgressIP}"#,
    ]);
    assert!(becomes(true), "the pod's traffic has not moved to Geneve");
    assert!(is_answered(&server, &client, 64));
}

/// The second node's bridge address is announced to the first node. Needs per-pod SNAT.
pub(crate) fn assert_the_mac_address_is_announced(lab: &Standing) {
    let (near, far) = (lab.node(0), lab.node(1));
    let link = lab.exec(&far, &["ip", "-brief", "link", "show", "br-ex"]);
    let filter = format!(
        "rarp and ether src {}",
        link.split_whitespace().nth(2).unwrap()
    );
    lab.exec(
        &near,
        &["timeout", "90", "tcpdump", "-pni", "br-ex", "-c1", &filter],
    );
}
