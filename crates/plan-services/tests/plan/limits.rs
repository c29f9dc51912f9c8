//! Reserved ports and size limits.

use std::net::{IpAddr, Ipv4Addr};

use plan_services::Protocol::{Tcp, Udp};
use plan_services::limits::MAX_BACKENDS;

use crate::fixture::{Case, ips, port, ready};

fn many(first: u32, count: u32) -> impl Iterator<Item = IpAddr> {
    (first..first + count).map(|bits| Ipv4Addr::from_bits(bits).into())
}

#[test]
fn no_service_captures_the_control_plane() {
    let (node, floating, api, balanced) = ("172.30.0.2", "172.30.0.9", "192.0.2.1", "192.0.2.2");
    // The last two columns: whether it is reserved as an external IP, and as a load-balancer IP.
    for (ip, protocol, number, expected) in [
        (node, Tcp, 22, [true, true]),
        (node, Tcp, 179, [true, true]),
        (node, Tcp, 2380, [true, true]),
        (node, Tcp, 6443, [true, true]),
        (node, Tcp, 10250, [true, true]),
        (node, Udp, 3784, [true, true]),
        (node, Udp, 22, [false, false]),
        (node, Tcp, 443, [false, false]),
        (floating, Tcp, 22, [true, false]),
        (api, Tcp, 8443, [true, true]),
        (api, Tcp, 2379, [true, true]),
        (balanced, Tcp, 443, [true, false]),
        (balanced, Tcp, 179, [true, false]),
        (balanced, Tcp, 22, [false, false]),
    ] {
        let reserved = [true, false].map(|is_external| {
            let mut case = Case::cluster_ip(&[ready("10.128.2.3")]);
            case.cluster.internal_ips.extend(ips(&[node]));
            case.cluster.node_addresses.extend(ips(&[node, floating]));
            case.cluster.api_endpoints = ["192.0.2.1:8443".parse().unwrap()].into();
            case.cluster.api_frontends = ["192.0.2.2:443".parse().unwrap()].into();
            case.service.ports = [port("", protocol, number, None)].into();
            if is_external {
                case.service.external_ips = ips(&[ip]);
            } else {
                case.service.load_balancer_ips = ips(&[ip]);
            }
            let is_reported = case.problems().concat().contains("is reserved for");
            assert_eq!(case.plan().host.exposures.is_empty(), is_reported);
            assert_eq!(case.vips().len() == 1, is_reported);
            is_reported
        });
        assert_eq!(reserved, expected, "{ip} {protocol} {number}");
    }
}

#[test]
fn an_ephemeral_port_of_the_node_gets_no_stateless_flow() {
    let mut case = Case::cluster_ip(&[ready("10.128.2.3")]);
    case.service.external_ips = ips(&["172.30.0.1"]);
    assert_eq!(case.flows().len(), 1);
    case.service.ports = [port("", Tcp, 1024, None)].into();
    assert_eq!(
        (case.flows().len(), case.plan().host.exposures.len()),
        (0, 1)
    );
}

#[test]
fn too_many_frontends_leave_the_cluster_ips() {
    let mut case = Case::cluster_ip(&[ready("10.128.2.3")]);
    case.service.ports = (1..=100).map(|n| port("", Tcp, n, None)).collect();
    case.service.external_ips = many(0x0b00_0000, 500).collect();
    assert_eq!(case.vips().len(), 100);
    let [problem] = case.problems().try_into().unwrap();
    assert!(problem.contains("50100 combinations"), "{problem}");
}

#[test]
fn too_many_backends_give_each_node_its_own_subset() {
    let endpoints = Vec::from_iter(many(0x0a80_0200, 5000).map(|ip| ready(&ip.to_string())));
    let mut case = Case::node_port(&endpoints);
    assert_eq!(case.problems(), [""; 0]);
    case.service.external_ips = many(0x0b00_0000, 98).collect();
    let [first, second] = ["n1", "n2"].map(|node| {
        case.networks.node = node.into();
        let plan = case.plan();
        assert_eq!(plan.problems.first().unwrap().reason, "ServiceTooLarge");
        let [row] = plan.load_balancers.try_into().unwrap();
        assert_eq!(row.selection_fields, ["ip_src", "tp_src"]);
        assert_eq!(row.vips.values().flatten().count(), MAX_BACKENDS);
        row.vips.into_values().next()
    });
    assert!(first != second);
}

#[test]
fn the_nodes_share_a_large_service_evenly_without_hashing_in_userspace() {
    let endpoints = Vec::from_iter(many(0x0a80_0200, 1000).map(|ip| ready(&ip.to_string())));
    let (mut case, mut users) = (
        Case::cluster_ip(&endpoints),
        std::collections::BTreeMap::new(),
    );
    case.cluster.internal_ips = many(0xc000_0201, 20).collect();
    for node in case.cluster.internal_ips.clone() {
        case.networks.host_addresses = vec![node];
        let [row] = case.plan().load_balancers.try_into().unwrap();
        assert!(row.selection_fields.is_empty());
        for backend in row.vips.into_values().flatten() {
            *users.entry(backend).or_insert(0) += 1;
        }
    }
    assert_eq!(users.len(), 1000);
    assert!(users.values().all(|nodes| (5..=6).contains(nodes)));
}

#[test]
fn a_service_reports_a_bounded_number_of_problems() {
    let mut case = Case::cluster_ip(&[]);
    case.service.external_ips = many(0x7f00_0001, 1000).collect();
    assert_eq!(case.problems().len(), 10);
}
