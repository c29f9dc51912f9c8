//! The node ports of other nodes.

use std::sync::Arc;

use model::node::addresses::NodeAddresses;
use model::{NetworkName, ObjectKey, Prefix};
use plan_services::{NodePorts, Protocol, TrafficPolicy};

use crate::fixture::{Case, ips, port, ready};

/// A cluster of two nodes also has the anycast address 172.30.0.3.
fn with_nodes(count: u128) -> Case {
    let [hosts, pods] =
        ["172.30.0.0/16", "10.128.0.0/9"].map(|text| text.parse::<Prefix>().unwrap());
    let nodes = (1..=count).map(|index| {
        let mut node = NodeAddresses::default();
        node.host.extend(hosts.nth(index));
        if count == 2 {
            node.host.extend(hosts.nth(3));
        }
        node.subnets.insert(
            NetworkName::default_network(),
            vec![pods.subnet(index, 24).unwrap()],
        );
        Arc::new(node)
    });
    let mut case = Case::node_port(&[ready("10.128.1.3"), ready("10.128.2.3")]);
    case.node_ports = NodePorts::new(&Vec::from_iter(nodes));
    case
}

fn remote(case: &mut Case) -> Vec<String> {
    case.vips()
        .into_iter()
        .filter(|line| line.contains(" 172.30.0.2:") || line.contains(" 172.30.0.3:"))
        .collect()
}

#[test]
fn the_switch_balances_them_by_the_external_policy() {
    let mut case = with_nodes(3);
    assert_eq!(
        remote(&mut case),
        [2, 3]
            .map(|n| format!("TCP Switch 172.30.0.{n}:30080 {{10.128.1.3:8080, 10.128.2.3:8080}}"))
    );
    case.service.external_policy = TrafficPolicy::Local;
    assert_eq!(
        remote(&mut case),
        [
            "TCP Switch 172.30.0.2:30080 {10.128.2.3:8080}",
            "TCP Switch 172.30.0.3:30080 {}"
        ]
    );
}

#[test]
fn an_external_ip_cannot_take_one() {
    let mut case = with_nodes(3);
    let (key, owner) = (ObjectKey::new("a", "owner"), case.service.clone());
    case.service.ports = [port("", Protocol::Tcp, 30080, None)].into();
    case.service.external_ips = ips(&["172.30.0.2"]);
    let affected = case
        .node_ports
        .set_services([(&key, &owner), (&case.key, &case.service)].into_iter());
    assert_eq!(affected, [case.key.clone()].into());
    assert!(remote(&mut case).is_empty());
}

#[test]
fn the_newest_service_beyond_the_limit_is_closed_and_reported() {
    let mut case = with_nodes(5000);
    let (key, mut older) = (
        ObjectKey::new(case.key.namespace.as_str(), "older"),
        case.service.clone(),
    );
    older.ports = (1..=6)
        .map(|n| port("", Protocol::Tcp, n, Some(31000 + n)))
        .collect();
    older.created -= 1;
    let affected = case
        .node_ports
        .set_services([(&key, &older), (&case.key, &case.service)].into_iter());
    assert_eq!(affected, [case.key.clone()].into());
    assert!(remote(&mut case).is_empty());
    let filter = case.plan().pod_filter;
    assert!(filter.drop.unwrap().contains("172.30.0.2/31"));
    assert!(filter.allow.unwrap().contains("172.30.0.1/32"));
    assert!(case.problems().concat().contains("only on their own node"));
    case.node_ports.is_unrestricted = true;
    assert_eq!(case.plan().pod_filter.drop, None);
    case.slices[0].ports[0].port = 179;
    assert!(case.plan().pod_filter.drop.is_some());
}

#[test]
fn an_older_namespace_cannot_take_the_whole_limit() {
    let mut case = with_nodes(5000);
    let mut older = case.service.clone();
    older.created -= 1;
    let keys = Vec::from_iter((0..6).map(|n| ObjectKey::new("greedy", n.to_string())));
    let services = keys.iter().map(|key| (key, &older));
    let excess = case
        .node_ports
        .set_services(services.chain([(&case.key, &case.service)]));
    assert_eq!(excess, [keys[5].clone()].into());
}

#[test]
fn a_shared_address_has_the_local_endpoints_of_all_its_nodes() {
    let mut case = with_nodes(2);
    case.service.external_policy = TrafficPolicy::Local;
    assert_eq!(
        remote(&mut case)[1],
        "TCP Switch 172.30.0.3:30080 {10.128.1.3:8080, 10.128.2.3:8080}"
    );
}

#[test]
fn the_router_skips_the_bgp_port_of_a_host() {
    let mut case = Case::cluster_ip(&["172.30.0.2", "10.128.2.2", "10.128.2.3"].map(ready));
    case.slices[0].ports[0].port = 179;
    assert!(
        case.vips()
            .contains(&"TCP Router 10.96.0.5:80 {10.128.2.3:179}".to_owned())
    );
}

#[test]
fn a_tenants_local_service_keeps_clients_only_if_its_vrf_can_answer_them() {
    let mut case = Case::node_port(&[ready("10.128.1.3")]);
    case.slices[0].endpoints[0].pod = Some("a".into());
    (case.key, case.pods) = (
        ObjectKey::new("tenant", "web"),
        [("a", ips(&["10.20.1.7"]))].into(),
    );
    case.service.external_policy = TrafficPolicy::Local;
    case.networks.gateway_mode = model::gateway::GatewayMode::Local;
    assert_eq!(case.plan().host.exposures[0].keeps_client, None);
    case.node_ports.vrfs_use_host_routes = true;
    let vip = case.plan().host.exposures[0].keeps_client.unwrap();
    assert!(
        case.vips()
            .contains(&format!("TCP Switch {vip} {{10.20.1.7:8080}}"))
    );
    assert!(case.flows().is_empty());
}
