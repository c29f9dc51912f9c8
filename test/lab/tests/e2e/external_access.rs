//! `[no-overlay] external-access` in adopt mode, with packets from a host outside the cluster.
//!
//! In: a lab in either gateway mode. Out: pods are closed by default, open while the key is enabled, and see the client's address.
//! Not here: NetworkPolicies, which the simulator does not implement.

use std::io::Read;
use std::process::Stdio;
use std::time::Duration;

use crate::advertised::{is_seen, seen};
use crate::harness::{Standing, able, wait};
use crate::test_node::tool_in;

const LIMIT: Duration = Duration::from_secs(30);

/// Replaces the node-agent's configuration with `original` and this value of the key.
fn configure(lab: &Standing, node: &str, original: &str, value: &str) {
    let file = lab.config(node, "node-agent");
    let new = file.with_extension("new");
    let text = format!("{original}\n[no-overlay]\nexternal-access = {value}\n");
    std::fs::write(&new, text).unwrap();
    std::fs::rename(new, file).unwrap();
}

/// The source address that the first node's pod sees on a TCP connection from the external host; empty if it fails.
fn tcp_source(lab: &Standing) -> String {
    const SERVER: &str = "import socket\ns = socket.create_server(('', 8099))\nprint(flush=True)\n\
        c, peer = s.accept()\nc.send(peer[0].encode())";
    const CLIENT: &str = "import socket, sys\n\
        print(socket.create_connection((sys.argv[1], 8099), 5).recv(64).decode())";
    let mut server = tool_in(&format!("{}-pod", lab.node(0)), &["python3", "-c", SERVER]);
    let mut server = server.stdout(Stdio::piped()).spawn().unwrap();
    let listens = server.stdout.as_mut().unwrap().read_exact(&mut [0]);
    let client = ["python3", "-c", CLIENT, &lab.pod(0).to_string()];
    let source = lab.try_exec("outside", &client).text;
    server.kill().unwrap();
    server.wait().unwrap();
    listens.unwrap();
    source.trim().to_owned()
}

fn opens_and_closes(options: &[&str]) {
    if !able() {
        return;
    }
    let lab = Standing::up(&[&["--adopt", "--nodes", "2"], options].concat());
    let (node, pod, client) = (lab.node(0), lab.pod(0).to_string(), lab.host(100));
    let (pods, peer_pods) = (format!("{node}-pod"), format!("{}-pod", lab.node(1)));
    let (subnet, address) = (lab.subnet(0), lab.address(0));
    let route = ["ip", "route", "replace", &subnet, "via", &address];
    lab.exec("outside", &route);
    let is_closed = || seen(("outside", None), &pod, &pods).is_none();
    let other_traffic_is_unchanged = || {
        is_seen((&pods, None), &client, "outside", &address);
        is_seen((&peer_pods, None), &pod, &pods, &lab.pod(1).to_string());
    };
    let ruleset = || lab.exec(&node, &["nft", "-s", "list", "table", "inet", "noverlay"]);
    other_traffic_is_unchanged();
    assert!(is_closed(), "open by default");

    let original = std::fs::read_to_string(lab.config(&node, "node-agent")).unwrap();
    configure(&lab, &node, &original, "enabled");
    is_seen(("outside", None), &pod, &pods, &client);
    assert_eq!(tcp_source(&lab), client);
    other_traffic_is_unchanged();

    configure(&lab, &node, &original, "disabled");
    assert!(wait(LIMIT, is_closed), "still open: {}", ruleset());
    other_traffic_is_unchanged();
}

#[test]
fn pods_are_reachable_only_while_enabled_in_shared_gateway_mode() {
    opens_and_closes(&[]);
}

#[test]
fn pods_are_reachable_only_while_enabled_in_local_gateway_mode() {
    opens_and_closes(&["--gateway-mode", "local"]);
}

#[test]
fn pods_are_reachable_only_while_enabled_with_per_pod_snat() {
    opens_and_closes(&["--disable-snat-multiple-gws"]);
}
