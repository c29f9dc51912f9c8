//! NetworkPolicies on the pod network, checked with packets in both gateway modes and both families.

mod generator;
mod site;
mod why;

use std::net::IpAddr;
use std::process::Child;
use std::time::Duration;

use serde_json::{Value, json};

use crate::cluster::{apply, kubectl, must};
use crate::harness::{Standing, able, call, wait};
use crate::test_node::tool_in;

/// How long a change may take to reach the datapath.
const CHANGE: Duration = Duration::from_secs(30);
const NODE_PORT: u16 = 30080;

/// Listens on two TCP ports. The kernel completes connections without `accept`.
const SERVER: &str = "
import signal, socket
held = [socket.create_server(('::', p), family=socket.AF_INET6, dualstack_ipv6=True, backlog=1024) for p in (8080, 8081)]
signal.pause()";

/// Exits with 0 if a TCP connection is accepted, or if a UDP packet is answered with an ICMP error. Exits with 7 on silence.
const CLIENT: &str = "
import socket, sys
protocol, address, port = sys.argv[1:]
s = socket.socket(socket.AF_INET6 if ':' in address else socket.AF_INET, socket.SOCK_STREAM if protocol == 'tcp' else socket.SOCK_DGRAM)
s.settimeout(2.5)
try:
    s.connect((address, int(port)))
    if protocol == 'udp':
        s.send(b'x')
        s.recv(1)
except TimeoutError:
    sys.exit(7)
except ConnectionRefusedError:
    sys.exit(protocol != 'udp')";

/// A pod in the namespace `shop` that runs [`SERVER`].
struct Pod {
    netns: String,
    addresses: Vec<IpAddr>,
    server: Child,
}

impl Pod {
    fn add(node: &str, name: &str, app: &str) -> Self {
        let label = format!("app={app}");
        let said = call(&[
            "pod",
            "add",
            node,
            name,
            "-n",
            "shop",
            "-l",
            &label,
            "--port",
            "http=8080",
        ]);
        assert!(said.good, "{}", said.text);
        let object = kubectl(&["get", "pod", "-n", "shop", name, "-o", "json"]);
        let netns = format!("shop.{name}");
        Self {
            server: tool_in(&netns, &["python3", "-c", SERVER]).spawn().unwrap(),
            netns,
            addresses: addresses(&object, "/status/podIPs", "/ip"),
        }
    }
}

impl Drop for Pod {
    fn drop(&mut self) {
        drop(self.server.kill());
        drop(self.server.wait());
    }
}

fn addresses(object: &Value, list: &str, field: &str) -> Vec<IpAddr> {
    let items = object
        .pointer(list)
        .and_then(Value::as_array)
        .unwrap()
        .iter();
    let texts = items.map(|item| item.pointer(field).and_then(Value::as_str).unwrap());
    let addresses: Vec<IpAddr> = texts.map(|text| text.parse().unwrap()).collect();
    assert_eq!(addresses.len(), 2, "{object}");
    addresses
}

/// The client's network namespace, the protocol, the destination addresses and port, and whether they are reachable.
type Case<'a> = (&'a str, &'a str, &'a [IpAddr], u16, bool);

/// Tries all cases at once, and returns those with another result.
fn mismatches(cases: &[Case<'_>]) -> Vec<String> {
    let mut clients = Vec::new();
    for &(from, protocol, addresses, port, reaches) in cases {
        for address in addresses {
            let (address, port) = (address.to_string(), port.to_string());
            let words = ["python3", "-S", "-c", CLIENT, protocol, &address, &port];
            let case = format!("{from} to {protocol} {address} port {port} should be {reaches}");
            clients.push((
                tool_in(from, &words).spawn().unwrap(),
                if reaches { 0 } else { 7 },
                case,
            ));
        }
    }
    let failed = clients
        .into_iter()
        .filter_map(|(mut client, expected, case)| {
            (client.wait().unwrap().code() != Some(expected)).then_some(case)
        });
    failed.collect()
}

fn converges(cases: &[Case<'_>]) {
    let mut last = Vec::new();
    let converged = wait(CHANGE, || {
        last = mismatches(cases);
        last.is_empty()
    });
    assert!(converged, "{last:#?}");
}

fn policy(lab: &Standing, name: &str, spec: &Value) {
    let metadata = json!({"namespace": "shop", "name": name});
    apply(
        lab,
        &json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": metadata, "spec": spec}),
    );
}

/// Creates a NodePort Service for port 8080 of `pod`, and returns its cluster IPs.
fn service(lab: &Standing, pod: &Pod) -> Vec<IpAddr> {
    let ports = json!([{"port": 80, "targetPort": 8080, "nodePort": NODE_PORT}]);
    let spec = json!({"type": "NodePort", "ipFamilyPolicy": "RequireDualStack", "ports": ports});
    apply(
        lab,
        &json!({"apiVersion": "v1", "kind": "Service", "metadata": {"namespace": "shop", "name": "web"}, "spec": spec}),
    );
    for address in &pod.addresses {
        let family = if address.is_ipv4() { "IPv4" } else { "IPv6" };
        let slice = json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": family,
            "metadata": {"namespace": "shop", "name": family.to_lowercase(), "labels": {"kubernetes.io/service-name": "web"}},
            "ports": [{"port": 8080}], "endpoints": [{"addresses": [address], "nodeName": lab.node(0)}],
        });
        apply(lab, &slice);
    }
    addresses(
        &kubectl(&["get", "service", "-n", "shop", "web", "-o", "json"]),
        "/spec/clusterIPs",
        "",
    )
}

/// Lets `client` reach only `web`, and lets `web` accept only some ports from `client` and open no connection.
fn isolate(lab: &Standing) {
    let app = |name| json!({"matchLabels": {"app": name}});
    let ports = json!([{"port": "http"}, {"protocol": "UDP", "port": 5, "endPort": 10}]);
    let ingress = json!([{"from": [{"podSelector": app("client")}], "ports": ports}]);
    policy(
        lab,
        "web",
        &json!({"podSelector": app("web"), "policyTypes": ["Ingress", "Egress"], "ingress": ingress}),
    );
    let egress = json!([{"to": [{"podSelector": app("web")}]}]);
    policy(
        lab,
        "client",
        &json!({"podSelector": app("client"), "policyTypes": ["Egress"], "egress": egress}),
    );
}

fn policies_are_enforced(mode: &str) {
    let lab = Standing::up(&[
        "--pod-network",
        "--nodes",
        "2",
        "--families",
        "dual",
        "--gateway-mode",
        mode,
    ]);
    let (here, there) = (lab.node(0), lab.node(1));
    let (web, near) = (
        Pod::add(&here, "web", "web"),
        Pod::add(&here, "near", "other"),
    );
    let (client, far) = (
        Pod::add(&there, "client", "client"),
        Pod::add(&there, "far", "other"),
    );
    let cluster_ips = service(&lab, &web);
    let node_ip = [lab.address(0).parse().unwrap()];
    let cases: [Case<'_>; 15] = [
        (&client.netns, "tcp", &web.addresses, 8080, true),
        (&client.netns, "tcp", &cluster_ips, 80, true),
        (&client.netns, "udp", &web.addresses, 9, true),
        (&web.netns, "tcp", &cluster_ips, 80, true),
        (&near.netns, "tcp", &client.addresses, 8080, true),
        (&here, "tcp", &web.addresses, 8081, true),
        (&client.netns, "tcp", &web.addresses, 8081, false),
        (&client.netns, "tcp", &far.addresses, 8080, false),
        (&web.netns, "tcp", &near.addresses, 8080, false),
        (&near.netns, "tcp", &web.addresses, 8080, false),
        (&far.netns, "tcp", &web.addresses, 8080, false),
        (&far.netns, "tcp", &cluster_ips, 80, false),
        (&near.netns, "tcp", &node_ip, NODE_PORT, false),
        (&there, "tcp", &web.addresses, 8080, false),
        (&there, "tcp", &node_ip, NODE_PORT, false),
    ];
    let open = cases.map(|(from, protocol, to, port, _)| (from, protocol, to, port, true));
    converges(&open);

    isolate(&lab);
    converges(&cases);

    // Neighbor discovery and enforcement need neither cached neighbors nor the node-agent.
    lab.daemon("stop", &here, "node-agent");
    for pod in [&web, &client] {
        lab.exec(&pod.netns, &["ip", "neighbor", "flush", "all"]);
    }
    assert_eq!(mismatches(&cases), [""; 0]);
    lab.daemon("start", &here, "node-agent");

    let late = Pod::add(&here, "late", "web");
    let isolated: [Case<'_>; 2] = [
        (&near.netns, "tcp", &late.addresses, 8080, false),
        (&late.netns, "tcp", &near.addresses, 8080, false),
    ];
    assert_eq!(mismatches(&isolated), [""; 0]);
    converges(&[(&client.netns, "tcp", &late.addresses, 8080, true)]);

    must(&["delete", "networkpolicies", "-n", "shop", "--all"]);
    converges(&open);
}

#[test]
fn policies_are_enforced_with_the_shared_gateway() {
    if able() {
        policies_are_enforced("shared");
    }
}

#[test]
fn policies_are_enforced_with_the_local_gateway() {
    if able() {
        policies_are_enforced("local");
    }
}
