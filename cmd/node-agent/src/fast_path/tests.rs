//! Which routes and links get rules.

use model::kernel::LinkFact;
use model::route::{KernelRoute, MAIN_TABLE, RouteKind, RoutePath};
use netlink::forwarding::{LOCAL_TABLE, Survey};

use super::{Scope, rules};

const HOP: &str = "10.1.1.0 : 192.0.2.2";

fn link(index: u32, name: &str) -> LinkFact {
    LinkFact {
        index,
        name: name.into(),
        mac: Some(model::address::Mac::of_ip([192, 0, 2, 1].into())),
        mtu: 1500,
        up: true,
        addresses: Vec::new(),
        master: None,
        vrf_table: None,
        alias: String::new(),
        alternative_names: Vec::new(),
    }
}

fn route(prefix: &str, gateway: &str, oif: u32) -> KernelRoute {
    KernelRoute {
        table: MAIN_TABLE,
        prefix: prefix.parse().unwrap(),
        metric: 20,
        kind: RouteKind::Unicast,
        paths: vec![RoutePath {
            gateway: gateway.parse().ok(),
            oif,
        }],
    }
}

fn planned(edit: impl FnOnce(&mut Scope, &mut Survey)) -> String {
    tables(edit).packets.join("\n")
}

fn tables(edit: impl FnOnce(&mut Scope, &mut Survey)) -> rules::Rules {
    let one = |text: &str| vec![text.parse().unwrap()];
    let mut scope = Scope {
        port: "mp0".into(),
        ranges: one("10.1.0.0/16"),
        own: one("10.1.0.0/24"),
        peers: one("10.1.1.0/24"),
        ..Scope::default()
    };
    let mut host = Survey::default();
    host.links = vec![link(2, "eth0"), link(3, "mp0")];
    host.routes = vec![
        route("10.1.1.0/24", "192.0.2.2", 2),
        route("10.1.0.0/24", "", 3),
    ];
    edit(&mut scope, &mut host);
    rules::plan(&scope, &host).unwrap()
}

#[test]
fn only_a_whole_subnet_with_one_plain_next_hop_is_sent_directly() {
    assert!(planned(|_, _| {}).contains(HOP));
    let edits: [fn(&mut Survey); 7] = [
        |host| host.routes.push(route("10.1.1.0/24", "192.0.2.3", 2)),
        |host| host.routes.push(route("10.1.1.128/25", "192.0.2.3", 2)),
        |host| host.routes[0] = route("10.1.1.0/24", "fe80::1", 2),
        |host| host.routes[0].kind = RouteKind::Other,
        |host| host.links[0].mtu = 1400,
        |host| host.links[0].mac = None,
        |host| {
            host.routes.push(KernelRoute {
                table: LOCAL_TABLE,
                kind: RouteKind::Other,
                ..route("10.0.0.0/8", "", 1)
            })
        },
    ];
    for edit in edits {
        let text = planned(|_, host| edit(host));
        assert!(!text.contains("map"), "{text}");
    }
}

#[test]
fn a_default_route_counts_only_in_build_mode() {
    for is_adopt_mode in [false, true] {
        let text = planned(|scope, host| {
            scope.is_adopt_mode = is_adopt_mode;
            host.routes[0] = route("0.0.0.0/0", "192.0.2.2", 2);
        });
        assert_eq!(text.contains(HOP), !is_adopt_mode);
    }
}

#[test]
fn the_host_keeps_received_packets_that_it_diverts_or_that_may_not_fit() {
    let receives = |text: &str| text.contains("to ip daddr device jhash");
    let text = planned(|_, host| host.links[0].mtu = 9000);
    assert!(receives(&text) && text.contains("meta length <= 1500"));
    assert!(!receives(&planned(|_, host| host.routes.push(route(
        "10.1.0.9/32",
        "192.0.2.3",
        2
    )))));
}

#[test]
fn an_ipv4_connection_enters_the_flowtable_only_with_an_ipv4_next_hop() {
    let hops = |peer: &str, default: &str| {
        let rules = tables(|scope, host| {
            scope.services = Some(("br-ex".into(), Vec::new()));
            let ip = [192, 0, 2, 9].into();
            host.links[0].addresses = vec![model::address::InterfaceAddr { ip, len: 24 }];
            host.routes[0] = route("10.1.1.0/24", peer, 2);
            host.routes.push(route("0.0.0.0/0", default, 2));
        });
        let text = rules.connections.concat();
        assert_eq!(rules.link_subnets.is_empty(), text.is_empty());
        let flows = text.split("; ").filter(|rule| rule.contains("flow add"));
        let hop = |rule: &str| rule.split_once("rt ip nexthop ").unwrap().1.to_owned();
        Vec::from_iter(flows.map(|rule| hop(rule).replace(" flow add @flows", "")))
    };
    assert_eq!(hops("192.0.2.2", "192.0.2.1"), ["192.0.2.0/24"]);
    assert_eq!(
        hops("192.0.2.2", "169.254.0.1"),
        ["169.254.0.1/32", "192.0.2.0/24"]
    );
    assert_eq!(hops("fe80::1", "192.0.2.1"), ["192.0.2.1/32"]);
    assert!(hops("fe80::1", "fe80::1").is_empty());
}
