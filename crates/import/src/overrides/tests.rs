//! Which non-BGP routes override a node subnet, and which next hops the kernel can use.

use std::collections::{BTreeMap, BTreeSet};

use model::gateway::BgpDefault;
use model::route::{KernelRoute, MAIN_TABLE, RoutePath};
use testkit::{mk_scope_of, mk_view};

use super::*;

const BRIDGE: u32 = 3;
const PORT: u32 = 5;
const PEER: &str = "10.200.8.0/24";
const OWN: &str = "10.200.1.0/24";
const NETWORK_BITS: u8 = 16;

fn prefix(text: &str) -> Prefix {
    text.parse().unwrap()
}

/// A route through `device`, or a blackhole.
fn route(to: &str, metric: u32, device: Option<u32>) -> KernelRoute {
    let gateway = "172.30.0.99".parse().ok();
    KernelRoute {
        table: MAIN_TABLE,
        prefix: prefix(to),
        metric,
        kind: device.map_or(RouteKind::Other, |_| RouteKind::Unicast),
        paths: Vec::from_iter(device.map(|oif| RoutePath { gateway, oif })),
    }
}

fn importer(bgp: &[&str], others: Vec<KernelRoute>) -> Importer<u32> {
    let mut scope = mk_scope_of(&mk_view(1), BTreeSet::new(), BgpDefault::Ignore);
    scope.gateway_link = Some(BRIDGE);
    scope.cluster_subnets = vec![prefix("10.200.0.0/16")];
    scope.host_subnets = vec![prefix(OWN)];
    let mut importer = Importer::new(100);
    importer.set_table(Some(MAIN_TABLE));
    importer.set_scope(scope);
    importer.set_links(BTreeMap::from([(BRIDGE, true), (PORT, true)]));
    importer.dump(bgp.iter().map(|to| route(to, 20, Some(BRIDGE))).collect());
    let connected = ForeignRoute {
        route: route(OWN, 10, Some(PORT)),
        protocol: PROTOCOL_KERNEL,
    };
    let others = others.into_iter();
    let others = others.map(|route| ForeignRoute { route, protocol: 4 });
    importer.set_foreign_routes(others.chain([connected]).collect());
    importer
}

#[test]
fn a_route_overrides_a_peer_subnet_only_if_the_kernel_prefers_it() {
    let aggregate = "10.200.0.0/18";
    for (bgp, to, metric, device, overrides) in [
        (PEER, PEER, 0, Some(BRIDGE), true),
        (PEER, PEER, 20, Some(BRIDGE), true),
        (PEER, PEER, 21, Some(BRIDGE), false),
        (PEER, PEER, 0, None, true),
        (PEER, "10.200.8.128/25", 500, Some(BRIDGE), true),
        (PEER, "10.200.8.77/32", 500, None, true),
        (PEER, "10.200.9.0/24", 0, None, false),
        (PEER, "10.200.8.0/23", 0, None, false),
        (aggregate, "10.200.8.0/23", 500, None, true),
        (aggregate, aggregate, 0, None, true),
        (aggregate, "10.200.0.0/17", 0, None, false),
        (aggregate, "10.200.0.0/16", 0, Some(PORT), false),
    ] {
        let other = route(to, metric, device);
        let importer = importer(&[bgp], vec![other.clone()]);
        let found = importer.overriding_route(&prefix(PEER), NETWORK_BITS);
        let found = found.map(|found| &found.route);
        assert_eq!(found, overrides.then_some(&other), "{bgp} and {other:?}");
        assert!(importer.is_learned(&prefix(PEER), NETWORK_BITS));
    }
}

#[test]
fn a_route_with_dead_next_hops_overrides_nothing() {
    let mut dead = route("10.200.8.0/25", 0, Some(BRIDGE));
    dead.paths.clear();
    let importer = importer(&[PEER], vec![dead]);
    assert_eq!(importer.overriding_route(&prefix(PEER), NETWORK_BITS), None);
}

#[test]
fn only_a_route_with_the_same_prefix_can_hide_the_bgp_route() {
    let hidden = importer(&[], vec![route(PEER, 100, Some(BRIDGE))]);
    assert!(hidden.is_learned(&prefix(PEER), NETWORK_BITS));
    assert!(!hidden.forwards(&prefix(PEER), NETWORK_BITS));
    let cause = hidden.overriding_route(&prefix(PEER), NETWORK_BITS);
    assert_eq!(
        cause.unwrap().to_string(),
        "route 10.200.8.0/24 via 172.30.0.99 proto static metric 100"
    );
    for to in ["10.200.8.0/25", "10.200.8.0/23"] {
        let missing = importer(&[], vec![route(to, 0, None)]);
        assert!(!missing.is_learned(&prefix(PEER), NETWORK_BITS), "{to}");
    }
}

#[test]
fn a_route_overrides_the_own_subnet_if_it_leaves_the_management_port() {
    for (to, metric, device, overrides) in [
        (OWN, 0, Some(BRIDGE), true),
        (OWN, 11, Some(BRIDGE), false),
        ("10.200.1.9/32", 500, None, true),
        ("10.200.1.9/32", 0, Some(PORT), false),
        (PEER, 0, None, false),
    ] {
        let other = route(to, metric, device);
        let importer = importer(&[], vec![other.clone()]);
        let found = importer.overriding_own_route(&prefix(OWN));
        let found = found.map(|found| &found.route);
        assert_eq!(found, overrides.then_some(&other), "{other:?}");
    }
}

#[test]
fn an_ipv6_next_hop_serves_an_ipv4_subnet_only_if_the_kernel_forwards() {
    let mut unnumbered = route(PEER, 20, Some(BRIDGE));
    unnumbered.paths[0].gateway = "fe80::1".parse().ok();
    let mut importer = importer(&[], Vec::new());
    importer.dump(vec![unnumbered]);
    assert!(!importer.forwards(&prefix(PEER), NETWORK_BITS));
    assert_eq!(importer.skipped_for(crate::decide::FAMILY_MISMATCH), 1);

    importer.set_forwarder(crate::decide::Forwarder::Kernel);
    assert!(importer.forwards(&prefix(PEER), NETWORK_BITS));
    assert_eq!(importer.skipped(), BTreeMap::new());
}
