//! Node ports, external IPs and load-balancer IPs.

use model::gateway::GatewayMode;
use plan_services::{Exposure, Protocol, TrafficPolicy};

use crate::fixture::{Case, ips, port, ready, terminating};

const BOTH: &str = "{10.128.1.3:8080, 10.128.2.3:8080}";

fn local_policy() -> Case {
    let mut case = Case::node_port(&[ready("10.128.1.3"), ready("10.128.2.3")]);
    case.service.external_policy = TrafficPolicy::Local;
    case
}

fn exposure(case: &mut Case) -> Exposure {
    let [exposure] = case.plan().host.exposures.try_into().unwrap();
    exposure
}

#[test]
fn only_addresses_on_other_interfaces_bypass_the_bridge() {
    let mut case = Case::node_port(&[ready("10.128.2.3")]);
    case.networks.host_addresses = ips(&["172.30.0.1", "192.168.0.1", "fd00::1"]).into();
    case.service.external_ips = ips(&["192.0.2.1"]);
    let flows = [
        "tcp,reg1=0,nw_dst=172.30.0.1,tp_dst=30080 set_field:0x1->reg0",
        "tcp,reg1=0,nw_dst=192.0.2.1,tp_dst=80 set_field:0x1->reg0",
        "tcp,reg1=0x1,nw_src=192.0.2.1,tp_src=80 set_field:0x1->reg0",
    ];
    assert_eq!(case.flows(), flows);
    let exposures = case.plan().host.exposures;
    let targets: Vec<String> = exposures
        .iter()
        .map(|e| format!("{} {}", e.frontend, e.target))
        .collect();
    let expected = [
        "172.30.0.1:30080/TCP 10.96.0.5:80",
        "192.0.2.1:80/TCP 10.96.0.5:80",
        "192.168.0.1:30080/TCP 10.96.0.5:80",
    ];
    assert_eq!(targets, expected);
}

#[test]
fn local_policy_skips_snat_on_the_shared_gateway() {
    let mut case = local_policy();
    let expected = [
        format!("TCP Common 10.96.0.5:80 {BOTH}"),
        "TCP Common 10.96.0.5:32848 {10.128.1.3:8080}".to_owned(),
        format!("TCP Switch 172.30.0.1:30080 {BOTH}"),
        "TCP LocalRouter 172.30.0.1:30080 {10.128.1.3:8080}".to_owned(),
    ];
    assert_eq!(case.vips(), expected);
    assert_eq!(exposure(&mut case).host_target, "10.96.0.5:80".parse().ok());
}

#[test]
fn local_policy_enters_through_the_management_port_on_the_local_gateway() {
    let mut case = local_policy();
    case.networks.gateway_mode = GatewayMode::Local;
    assert!(
        case.vips()
            .contains(&"TCP Common 10.96.0.5:32848 {10.128.1.3:8080}".to_owned())
    );
    let exposure = exposure(&mut case);
    assert_eq!(exposure.target.to_string(), "10.96.0.5:32848");
    assert!(exposure.via_management_port && exposure.flows().is_empty());
}

#[test]
fn local_policy_leaves_a_host_endpoint_to_the_host() {
    let mut case = Case::node_port(&[ready("172.30.0.1")]);
    case.service.external_policy = TrafficPolicy::Local;
    let exposure = exposure(&mut case);
    assert_eq!(exposure.target.to_string(), "172.30.0.1:8080");
    assert!(!exposure.via_management_port && exposure.flows().is_empty());
}

#[test]
fn internal_policy_does_not_restrict_node_ports() {
    let mut case = Case::node_port(&[ready("10.128.2.3")]);
    case.service.internal_policy = TrafficPolicy::Local;
    let taken = port("taken", Protocol::Udp, 32848, None);
    case.service.ports = [port("", Protocol::Tcp, 80, Some(30080)), taken].into();
    let exposure = exposure(&mut case);
    assert_eq!(
        (exposure.target.port(), exposure.host_target),
        (32849, None)
    );
    assert!(
        case.vips()
            .contains(&"TCP Router 10.96.0.5:32849 {10.128.2.3:8080}".to_owned())
    );
}

#[test]
fn health_check_counts_only_ready_local_endpoints() {
    let mut case = Case::node_port(&[
        ready("10.128.1.3"),
        terminating("10.128.1.4"),
        ready("10.128.2.3"),
    ]);
    case.service.health_check_port = Some(31000);
    let check = case.plan().host.health_check.unwrap();
    assert_eq!((check.port, check.local_endpoints), (31000, 1));
}

#[test]
fn source_ranges_are_merged_and_fail_closed() {
    let mut case = Case::cluster_ip(&[ready("10.128.2.3")]);
    case.service.load_balancer_ips = ips(&["192.0.2.1"]);
    let mut sources = |ranges: &[&str]| -> Vec<String> {
        case.service.source_ranges =
            Some(ranges.iter().map(|range| range.parse().unwrap()).collect());
        let sources = exposure(&mut case).sources.unwrap();
        let requests = case
            .flows()
            .iter()
            .filter(|flow| flow.contains("nw_dst="))
            .count();
        assert_eq!(requests, sources.len());
        sources.iter().map(ToString::to_string).collect()
    };
    assert_eq!(
        sources(&["10.1.0.0/16", "10.0.0.0/8", "11.0.0.0/8", "10.0.0.0/9"]),
        ["10.0.0.0/8", "11.0.0.0/8"]
    );
    assert_eq!(sources(&["fd00::/8"]), [""; 0]);
}

#[test]
fn external_ip_in_the_clusters_ranges_is_ignored() {
    for (ip, cause) in [
        ("10.96.0.1", "in the Service CIDR 10.96.0.0/16"),
        ("10.128.3.3", "in the pod subnet 10.128.0.0/16"),
        ("169.254.0.2", "in the masquerade subnet 169.254.0.0/17"),
        ("127.0.0.1", "an unspecified, loopback or multicast address"),
    ] {
        let mut case = Case::cluster_ip(&[ready("10.128.2.3")]);
        case.service.external_ips = ips(&[ip, "192.0.2.1"]);
        assert_eq!(exposure(&mut case).frontend.to_string(), "192.0.2.1:80/TCP");
        let [problem] = case.problems().try_into().unwrap();
        let expected =
            format!("Service/shop/web: spec.externalIPs: {ip} is ignored because it is {cause};");
        assert!(problem.starts_with(&expected), "{problem}");
    }
}
