//! The verdict for 1,000 nodes and 10 networks behind two route reflectors, where the lists in reports are cut off.

use api::node_routes::{NetworkRoutes, PathFailure};
use serde_json::json;

use super::{Broken, Diagnosis, Healthy, causes};
use crate::snapshot::Snapshot;
use crate::why::tests::cluster::Cluster;

const NODES: usize = 1_000;
const PEERS: i32 = 999;
const FAULTY: usize = 700;

fn address(n: usize) -> String {
    format!("172.30.{}.{}", n / 250, n % 250 + 1)
}

fn cluster() -> Snapshot {
    let small = Cluster::managed("build").snapshot();
    let mut large = Snapshot {
        advertisements: small.advertisements.clone(),
        leader: small.leader.clone(),
        ..Snapshot::for_test()
    };
    let mut routes = small.node_routes[0].clone();
    let networks = &mut routes.status.as_mut().unwrap().networks;
    let default = &mut networks[0];
    (default.expected, default.in_kernel, default.in_ovn) = (PEERS, PEERS, PEERS);
    let default = default.clone();
    networks.extend((1..10).map(|n| NetworkRoutes {
        name: format!("cluster_udn_{n}"),
        ..default.clone()
    }));
    for n in 0..NODES {
        let name = format!("n{n}");
        let mut node = small.nodes[0].clone();
        node.metadata.name = Some(name.clone());
        node.status.as_mut().unwrap().addresses.as_mut().unwrap()[0].address = address(n);
        large.nodes.push(node);
        routes.metadata.name = Some(name.clone());
        large.node_routes.push(routes.clone());
        let mut frr = small.frr_states[0].clone();
        frr.metadata.name = Some(name.clone());
        large.frr_states.push(frr);
        let peers = if n < 2 { 0..NODES } else { 0..2 };
        for peer in peers.filter(|peer| *peer != n) {
            let mut session = small.sessions[0].clone();
            let status = session.status.as_mut().unwrap();
            (status.node, status.peer) = (Some(name.clone()), Some(address(peer)));
            large.sessions.push(session);
        }
        large = large.with(json!({"kind": "Lease",
            "metadata": {"name": format!("node-agent-{name}"), "labels": {"app.kubernetes.io/name": "node-agent"}},
            "spec": {"holderIdentity": name, "renewTime": "2026-01-01T12:00:00.000000Z"}}));
    }
    large
}

#[test]
fn one_node_among_a_thousand_is_named_alone() {
    let mut snapshot = cluster();
    assert_eq!(Diagnosis::of(&snapshot).verdict.state, Healthy);
    for (n, routes) in snapshot.node_routes.iter_mut().enumerate() {
        let (count, named) = match n {
            FAULTY => (PEERS, 0..10),
            _ => (1, FAULTY..FAULTY + 1),
        };
        for network in &mut routes.status.as_mut().unwrap().networks {
            let paths = network.paths.as_mut().unwrap();
            (paths.failed, paths.unreachable) = (count, count);
            paths.unreachable_nodes = named.clone().map(|peer| format!("n{peer}")).collect();
            let failure = |node: &String| PathFailure {
                node: node.clone(),
                subnet: "10.128.0.0/24".to_owned(),
                path: "direct".to_owned(),
                cause: "NoReply".to_owned(),
                diverted: Vec::new(),
            };
            paths.failures = paths.unreachable_nodes.iter().map(failure).collect();
        }
    }
    let verdict = Diagnosis::of(&snapshot).verdict;
    assert_eq!(verdict.state, Broken);
    assert_eq!(causes(&verdict), ["n700 NoPeerReplies"]);
    assert!(verdict.findings[0].message.contains("and 994 more"));
}
