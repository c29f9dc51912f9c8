//! Non-BGP routes inside pod subnets, as a real kernel reports them.
//!
//! In: routes that `ip` adds. Out: the route that the importer names. Not here: address sets.
#![allow(clippy::unwrap_used, reason = "a test")]

use import::Importer;
use model::Prefix;
use model::route::MAIN_TABLE;
use netlink::{Watcher, dump};
use netns_tests::{absent, in_namespace, ip, ip_batch, mk_link};

fn prefixes(texts: [&str; 2]) -> [Prefix; 2] {
    texts.map(|text| text.parse().unwrap())
}

/// The routes that override a peer's subnet or this node's, in either family.
fn overriding() -> Vec<String> {
    let networks = prefixes(["10.128.0.0/16", "fd01::/48"]);
    let (bgp, foreign) = dump::bgp_and_foreign_routes(MAIN_TABLE, &networks).unwrap();
    assert_eq!(bgp.len(), 2);
    let links = dump::links().unwrap();
    let mut importer = Importer::<u32>::new(10);
    importer.set_table(Some(MAIN_TABLE));
    importer.set_links(links.iter().map(|link| (link.index, link.up)).collect());
    importer.dump(bgp);
    importer.set_foreign_routes(foreign);
    let peers = prefixes(["10.128.2.0/24", "fd01:0:0:2::/64"]);
    let peers = peers.iter().zip(networks);
    let peers = peers.filter_map(|(peer, net)| importer.overriding_route(peer, net.bits()));
    let own = prefixes(["10.128.1.0/24", "fd01:0:0:1::/64"]);
    let own = own
        .iter()
        .filter_map(|own| importer.overriding_own_route(own));
    peers
        .chain(own)
        .map(|one| one.route.prefix.to_string())
        .collect()
}

#[test]
fn routes_that_divert_pod_traffic_are_announced_and_found() {
    if absent(&["ip"]) {
        return;
    }
    in_namespace(|| async {
        mk_link("d0");
        ip_batch(
            "link add mp0 type veth peer name mp0-peer
             link set mp0-peer up
             link set mp0 up
             addr add 10.128.1.2/24 dev mp0
             addr add fd01:0:0:1::2/64 dev mp0 nodad
             route add 10.128.0.0/16 via 10.128.1.1
             route add fd01::/48 via fd01:0:0:1::1
             route add 10.128.2.0/24 via inet6 fe80::2 dev d0 proto bgp metric 20
             route add 10.128.2.0/24 via 192.0.2.9 metric 30
             route add fd01:0:0:2::/64 via 2001:db8::2 proto bgp metric 20
             nexthop add id 7 via 192.0.2.4 dev d0
",
        );
        assert_eq!(overriding(), [""; 0]);
        let mut watcher = Watcher::open().unwrap();
        for (kind, to, rest) in [
            ("", "10.128.2.0/24", "via 192.0.2.9 metric 5"),
            ("", "10.128.2.7/32", "nhid 7"),
            ("blackhole", "10.128.2.128/25", ""),
            ("unreachable", "fd01:0:0:2::7/128", ""),
            ("", "10.128.1.7/32", "via 192.0.2.9"),
            ("blackhole", "fd01:0:0:1::7/128", ""),
        ] {
            for (verb, expected) in [("add", vec![to]), ("del", vec![])] {
                ip(&format!("route {verb} {kind} {to} {rest}"));
                let changed = (MAIN_TABLE, to.parse::<Prefix>().unwrap());
                let announced = async {
                    loop {
                        let change = watcher.changed().await.unwrap();
                        if change.other_destinations.contains(&changed) {
                            break;
                        }
                    }
                };
                let limit = std::time::Duration::from_secs(10);
                tokio::time::timeout(limit, announced).await.unwrap();
                assert_eq!(overriding(), expected, "{verb} {to}");
            }
        }
    });
}
