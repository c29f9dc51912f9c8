//! Backends and load balancer rows.

use model::ObjectKey;
use plan_services::{DEFAULT_AFFINITY, Endpoint, Protocol, Service, SlicePort, TrafficPolicy};

use crate::fixture::{Case, ips, port, ready, slice, terminating};

#[test]
fn dual_stack_service_needs_one_row() {
    let mut case = Case::cluster_ip(&[ready("10.128.2.3"), ready("10.128.1.3")]);
    case.service.cluster_ips = ips(&["10.96.0.5", "fd02::5"]);
    case.slices.push(slice(&[ready("fd01::3")]));
    case.slices.push(slice(&[ready("10.128.2.3")]));
    let expected = [
        "TCP Common 10.96.0.5:80 {10.128.1.3:8080, 10.128.2.3:8080}",
        "TCP Common [fd02::5]:80 {[fd01::3]:8080}",
    ];
    assert_eq!(case.vips(), expected);
    let plan = case.plan();
    let [row] = plan.load_balancers.try_into().unwrap();
    assert_eq!(row.name, "Service_shop/web_TCP_cluster");
    assert_eq!(
        format!("{:?}", row.options),
        r#"{"hairpin_snat_ip": "169.254.0.5 fd69::5", "neighbor_responder": "none", "reject": "true"}"#
    );
    assert_eq!(plan.host, Default::default());
}

#[test]
fn headless_service_has_no_plan() {
    let mut case = Case::cluster_ip(&[ready("10.128.1.3")]);
    case.service = Service::default();
    assert_eq!(case.plan(), Default::default());
}

#[test]
fn ports_match_by_name_and_protocol_and_only_udp_is_flushed() {
    let mut case = Case::cluster_ip(&[ready("10.128.1.3")]);
    let ports = [
        ("a", Protocol::Tcp, 1),
        ("b", Protocol::Udp, 2),
        ("c", Protocol::Sctp, 3),
    ];
    case.service.ports = ports
        .map(|(name, protocol, _)| port(name, protocol, 53, None))
        .into();
    let targets = ports.map(|(name, protocol, port)| SlicePort {
        name: name.into(),
        protocol,
        port,
    });
    case.slices.first_mut().unwrap().ports = targets.into();
    case.slices.push(slice(&[ready("10.128.2.3")]));
    let expected = [
        "TCP Common 10.96.0.5:53 {10.128.1.3:1}",
        "UDP Common 10.96.0.5:53 {10.128.1.3:2}",
        "SCTP Common 10.96.0.5:53 {10.128.1.3:3}",
    ];
    assert_eq!(case.vips(), expected);
    let rows = case.plan().load_balancers;
    let flushed: Vec<bool> = rows
        .iter()
        .map(|row| row.options.contains_key("ct_flush"))
        .collect();
    assert_eq!(flushed, [false, true, false]);
}

#[test]
fn terminating_endpoints_are_a_fallback_within_the_policy() {
    let mut case = Case::cluster_ip(&[terminating("10.128.1.3"), ready("10.128.2.3")]);
    assert_eq!(case.vips(), ["TCP Common 10.96.0.5:80 {10.128.2.3:8080}"]);
    case.service.internal_policy = TrafficPolicy::Local;
    assert_eq!(case.vips(), ["TCP Common 10.96.0.5:80 {10.128.1.3:8080}"]);
}

#[test]
fn router_reaches_this_host_at_its_masquerade_address() {
    let mut case = Case::cluster_ip(&[ready("172.30.0.1"), ready("172.30.0.2")]);
    let expected = [
        "TCP Switch 10.96.0.5:80 {172.30.0.1:8080, 172.30.0.2:8080}",
        "TCP Router 10.96.0.5:80 {169.254.0.2:8080, 172.30.0.2:8080}",
    ];
    assert_eq!(case.vips(), expected);
}

#[test]
fn vips_without_backends_are_never_in_a_row_with_snat() {
    let skips_snat = |case: &mut Case| -> Vec<bool> {
        let rows = case.plan().load_balancers;
        rows.iter()
            .map(|row| row.options.contains_key("skip_snat"))
            .collect()
    };
    let mut case = Case::cluster_ip(&[]);
    assert_eq!(case.vips(), ["TCP Common 10.96.0.5:80 {}"]);
    assert_eq!(skips_snat(&mut case), [true]);
    case.service.cluster_ips = ips(&["10.96.0.5", "fd02::5"]);
    case.slices = vec![slice(&[ready("10.128.2.3")])];
    let expected = [
        "TCP Common 10.96.0.5:80 {10.128.2.3:8080}",
        "TCP Rejecting [fd02::5]:80 {}",
    ];
    assert_eq!(case.vips(), expected);
    assert_eq!(skips_snat(&mut case), [false, true]);
}

#[test]
fn affinity_hashes_the_client_and_records_a_short_timeout() {
    let settings = |seconds| -> Vec<String> {
        let mut case = Case::cluster_ip(&[ready("10.128.2.3")]);
        case.service.affinity = Some(seconds);
        let rows = case.plan().load_balancers;
        let line = |row: &plan_services::LoadBalancer| {
            let timeout = row.options.get(plan_services::IDLE_TIMEOUT);
            format!("{:?} {:?} {timeout:?}", row.role, row.selection_fields)
        };
        rows.iter().map(line).collect()
    };
    let router = r#"FromHost ["eth_src", "ip_src"] None"#;
    assert_eq!(
        settings(DEFAULT_AFFINITY),
        [r#"Switch ["eth_src", "ip_src"] None"#, router]
    );
    assert_eq!(
        settings(10),
        [r#"Switch ["eth_src", "ip_src"] Some("10")"#, router]
    );
}

#[test]
fn user_defined_network_uses_the_pods_addresses_on_it() {
    let pod = |ip, name: &str| Endpoint {
        pod: Some(name.into()),
        ..ready(ip)
    };
    let endpoints = [
        pod("10.128.1.3", "a"),
        pod("10.128.2.3", "unannotated"),
        pod("10.128.2.4", "foreign"),
    ];
    let mut case = Case::node_port(&endpoints);
    case.key = ObjectKey::new("tenant", "web");
    case.pods = [
        ("a", ips(&["fd20::7", "10.20.1.7"])),
        ("foreign", ips(&["10.30.0.7"])),
    ]
    .into();
    let expected = [
        "TCP Common 10.96.0.5:80 {10.20.1.7:8080}",
        "TCP Common 172.30.0.1:30080 {10.20.1.7:8080}",
    ];
    assert_eq!(case.vips(), expected);
    assert_eq!(
        case.flows(),
        ["tcp,reg1=0,nw_dst=172.30.0.1,tp_dst=30080 set_field:0x6->reg0"]
    );
    assert_eq!(
        case.plan().host.exposures.first().unwrap().mark,
        Some(0x1003)
    );
}

#[test]
fn cluster_ip_outside_the_configured_ranges_is_reported_and_still_balanced() {
    let mut case = Case::cluster_ip(&[ready("10.128.2.3")]);
    case.service.cluster_ips = ips(&["10.97.0.5"]);
    assert_eq!(case.vips(), ["TCP Common 10.97.0.5:80 {10.128.2.3:8080}"]);
    let [problem] = case.problems().try_into().unwrap();
    assert!(
        problem.starts_with("Service/shop/web: spec.clusterIPs: 10.97.0.5 is outside"),
        "{problem}"
    );
}
