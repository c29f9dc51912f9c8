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
    with_summing(&[], edit)
}

fn with_summing(links: &[u32], edit: impl FnOnce(&mut Scope, &mut Survey)) -> String {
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
    let summing = links.iter().copied().collect();
    rules::plan(&scope, &host, &summing)
        .unwrap()
        .packets
        .join("\n")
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
fn a_nic_that_sums_whole_packets_only_sends_directly() {
    let text = with_summing(&[2], |_, _| {});
    assert!(text.contains(HOP) && !text.contains("eth0"), "{text}");
}
