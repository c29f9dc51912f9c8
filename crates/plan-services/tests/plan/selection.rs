//! Topology hints, and the order of backends.

use std::net::SocketAddr;

use plan_services::{Endpoint, Hints, keep_positions};

use crate::fixture::{Case, ready};

#[test]
fn hints_apply_by_node_and_then_by_zone_unless_they_are_incomplete() {
    let (here, there) = (Some(true), Some(false));
    for (hints, zone, expected) in [
        ([(None, "a"), (None, "b")], Some("a"), [true, false]),
        ([(None, "a"), (None, "b")], Some("c"), [true, true]),
        ([(None, "a"), (None, "b")], None, [true, true]),
        ([(None, "a"), (None, "")], Some("a"), [true, true]),
        ([(there, "a"), (here, "a")], Some("a"), [false, true]),
        ([(there, "a"), (there, "b")], Some("a"), [true, false]),
        ([(None, "a"), (here, "a")], Some("a"), [true, true]),
    ] {
        let ips = ["10.128.2.3", "10.128.2.4"];
        let endpoints = ips.into_iter().zip(hints).map(|(ip, (for_node, zones))| {
            let zones = zones.split_whitespace().map(Box::from).collect();
            Endpoint {
                hints: Some(Box::new(Hints { for_node, zones })),
                ..ready(ip)
            }
        });
        let mut case = Case::cluster_ip(&Vec::from_iter(endpoints));
        case.cluster.zone = zone.map(str::to_owned);
        let vips = case.vips().concat();
        assert_eq!(
            ips.map(|ip| vips.contains(ip)),
            expected,
            "{hints:?} {zone:?}"
        );
    }
}

#[test]
fn a_change_moves_at_most_one_other_backend() {
    let list = |ports: &[u16]| {
        Vec::from_iter(
            ports
                .iter()
                .map(|port| SocketAddr::from(([10, 0, 0, 1], *port))),
        )
    };
    for expected in [&[5, 3, 4][..], &[5, 3, 4, 1], &[5, 1, 4], &[4, 3], &[]] {
        let new = list(expected).into_iter().collect();
        assert_eq!(keep_positions(&list(&[5, 3, 4]), &new), list(expected));
    }
}
