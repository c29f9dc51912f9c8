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
        node.host_ports = "TCP/0.0.0.0:81=10.128.2.3:80 TCP/127.0.0.1:82=10.128.2.3:80 TCP/0.0.0.0:179=10.128.2.3:80 x".to_owned();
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
    for (namespace, has_exemption) in [("shop", false), ("other", true)] {
        case.node_ports.restricted = Some([namespace.to_owned()].into());
        let allow = case.plan().pod_filter.allow.unwrap();
        assert_eq!(allow.contains("inport == @"), has_exemption);
    }
    case.node_ports.restricted = Some([].into());
    assert_eq!(case.plan().pod_filter.drop, None);
    case.slices[0].ports[0].port = 179;
    assert!(case.plan().pod_filter.drop.is_some());
}

#[test]
fn beyond_the_prepared_ones_only_used_frontends_get_a_vip() {
    let mut case = with_nodes(5000);
    let used = plan_services::Frontend {
        ip: "172.30.0.3".parse().unwrap(),
        protocol: Protocol::Tcp,
        port: 30080,
    };
    case.node_ports.first_use = Some([used].into());
    case.node_ports
        .set_services([(&case.key, &case.service)].into_iter());
    assert_eq!(
        remote(&mut case),
        ["TCP Switch 172.30.0.3:30080 {10.128.1.3:8080, 10.128.2.3:8080}"]
    );
    assert_eq!(case.plan().pod_filter.drop, None);
    assert_eq!(case.problems(), [""; 0]);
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

#[test]
fn a_host_port_is_balanced_on_the_addresses_of_its_own_node() {
    let case = with_nodes(3);
    let rows = plan_services::host_ports::plan(
        (&case.networks, case.networks.default_network().unwrap()),
        (&case.claims, &case.cluster, &case.node_ports),
    );
    assert_eq!(
        format!("{:?}", rows[0].vips),
        "{10.128.2.2:81: {10.128.2.3:80}, 172.30.0.2:81: {10.128.2.3:80}}"
    );
}

#[test]
fn host_ports_beyond_a_nodes_share_are_translated_only_by_that_node() {
    let mut case = with_nodes(3);
    let nodes = (1..=128).map(|n| {
        let mut node = NodeAddresses::default();
        node.host.extend(ips(&[&format!("172.30.0.{n}")]));
        let subnet = format!("10.128.{n}.0/24").parse().unwrap();
        node.subnets.insert("default".into(), vec![subnet]);
        let ports = (1000..1128 + u16::from(n == 1)).map(|port| format!("TCP/0.0.0.0:{port}"));
        node.host_ports = ports.map(|to| format!("{to}=10.128.{n}.3:80 ")).collect();
        node.host_ports += if n == 9 { "more" } else { "" };
        Arc::new(node)
    });
    case.node_ports = NodePorts::new(&Vec::from_iter(nodes));
    for built in case.networks.built.values_mut() {
        built.subnets = vec!["10.128.1.0/24".parse().unwrap()];
    }
    assert!(case.node_ports.excess_host_ports().eq([0, 8]));
    let (own, ports) = (case.networks.default_network().unwrap(), &case.node_ports);
    let open = plan_services::host_ports::translated(own, &case.cluster, ports);
    assert_eq!(open.map(|frontend| frontend.port).max(), Some(1127));
    let rows = plan_services::host_ports::plan(
        (&case.networks, own),
        (&case.claims, &case.cluster, ports),
    );
    assert!(format!("{rows:?}").contains("172.30.0.1:1128"));
}

#[test]
fn only_pods_lose_an_endpoint_that_is_a_frontend() {
    for (ip, number, is_chained) in [
        ("10.96.0.9", 80, true),
        ("172.30.0.2", 30080, true),
        ("172.30.0.2", 81, true),
        ("192.0.2.1", 80, true),
        ("192.0.2.1", 81, false),
        ("192.0.2.2", 80, false),
        ("172.30.0.2", 80, false),
    ] {
        let mut case = with_nodes(3);
        case.service.external_ips = ips(&["192.0.2.1", "192.0.2.2", "172.30.0.2"]);
        case.cluster.api_endpoints = ["192.0.2.2:80".parse().unwrap()].into();
        case.node_ports
            .set_services([(&case.key, &case.service)].into_iter());
        case.slices[0].endpoints = [ready(ip)].into();
        case.slices[0].ports[0].port = number;
        let role = if is_chained { "Router" } else { "Common" };
        let line = format!("TCP {role} 10.96.0.5:80 {{{ip}:{number}}}");
        assert!(case.vips().contains(&line), "{line}");
        assert_eq!(remote(&mut case).concat().contains("{}"), is_chained);
    }
}

#[test]
fn other_networks_balance_the_endpoints_that_are_not_pods() {
    let vips = |to: &str| {
        let frontends = ["172.30.0.1:30080", "172.30.0.2:30080", "172.30.0.3:30080"];
        let all = frontends.into_iter().chain(["192.0.2.1:80"]);
        Some(Vec::from_iter(all.map(|vip| format!("{vip} {{{to}}}"))))
    };
    for (endpoints, expected) in [
        (["10.128.2.3", "10.128.1.3"], None),
        (["10.128.2.2", "10.20.1.3"], vips("")),
        (["10.128.2.3", "198.51.100.1"], vips("198.51.100.1:8080")),
    ] {
        let mut case = with_nodes(3);
        case.service.external_ips = ips(&["192.0.2.1", "10.20.1.7"]);
        case.slices[0].endpoints = endpoints.map(ready).into();
        let inputs = plan_services::Inputs {
            networks: &case.networks,
            claims: &case.claims,
            key: &case.key,
            service: &case.service,
            slices: &[&case.slices[0]],
            pod_addresses: &|_| Vec::new(),
        };
        let network = case.networks.default_network().unwrap();
        let (_, others) =
            plan_services::plan_for_all_networks(&inputs, network, &case.cluster, &case.node_ports);
        let found = others.map(|others| {
            let rows = others.load_balancers.iter().flat_map(|(rows, _)| rows);
            let all = rows.flat_map(|row| &row.vips);
            Vec::from_iter(all.map(|(vip, to)| format!("{vip} {to:?}")))
        });
        assert_eq!(found, expected);
    }
}
