//! Which network's tunnels a node probes, and at which addresses.

use model::NetworkName;
use model::names::management_device;
use model::network::Transport;
use plan_node::Snapshot;
use plan_node::probing::TunnelProbes;
use testkit::{mk_link, mk_snapshot};

use crate::overlay::overlay;

/// The default network and `blue`, with the subnets of this many other nodes each.
fn snapshot(transport: Transport, peers: [usize; 2]) -> Snapshot {
    let view = overlay();
    let mut shares = [view.share.clone(), view.share];
    shares[0].network.transport = transport;
    shares[1].network.name = NetworkName::from("blue");
    shares[1].network.id = 1;
    for (share, count) in shares.iter_mut().zip(peers) {
        share.remote_subnets.truncate(count);
    }
    let mut snapshot = mk_snapshot(&view.node, &shares);
    for id in [0, 1] {
        let mut port = mk_link(50 + u32::from(id), &management_device(id));
        port.mac = Some(view.node.gateway.mac);
        snapshot.machine.links.as_mut().unwrap().push(port);
    }
    snapshot
}

fn probed(snapshot: &Snapshot, unbuilt: &str) -> Option<String> {
    let probes = TunnelProbes::of(snapshot, |name| name.as_str() != unbuilt);
    probes.map(|probes| probes.network.to_string())
}

#[test]
fn the_built_geneve_network_with_the_most_nodes_and_the_lowest_id_is_probed() {
    let routed = testkit::mk_network().transport;
    for (transport, peers, unbuilt, expected) in [
        (Transport::Geneve, [2, 2], "", Some("default")),
        (Transport::Geneve, [1, 2], "", Some("blue")),
        (Transport::Geneve, [2, 2], "default", Some("blue")),
        (Transport::Geneve, [0, 0], "", Some("default")),
        (routed, [2, 1], "", Some("blue")),
        (routed, [2, 1], "blue", None),
    ] {
        let seen = probed(&snapshot(transport, peers), unbuilt);
        assert_eq!(seen.as_deref(), expected, "{peers:?} {unbuilt}");
    }
}

#[test]
fn a_peer_without_a_tunnel_endpoint_is_not_probed() {
    let probes = TunnelProbes::of(&snapshot(Transport::Geneve, [3, 0]), |_| true).unwrap();
    let peers = probes.peers.iter().map(|(node, ip)| format!("{node} {ip}"));
    assert_eq!(Vec::from_iter(peers), ["n2 10.128.2.1", "n3 10.128.3.1"]);
    assert_eq!(probes.source.to_string(), "10.128.1.2");
    assert_eq!(probes.router.to_string(), "10.128.1.1");
}
