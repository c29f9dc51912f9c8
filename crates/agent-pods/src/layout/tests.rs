//! Tests of the choice of networks and of the annotation.

use super::*;
use crate::port::tests::port;
use crate::testing::networks;

fn annotated(networks: &Networks, ports: &[Port]) -> Value {
    let interfaces = ports.iter().map(|port| interface(networks, port).unwrap());
    serde_json::from_str(&annotation(ports, &interfaces.collect::<Vec<_>>())).unwrap()
}

fn routes(gateway: &str, destinations: &[&str]) -> Vec<Value> {
    let route = |dest| json!({"dest": dest, "nextHop": gateway});
    destinations.iter().map(route).collect()
}

#[test]
fn a_dual_stack_annotation_has_the_format_of_ovn_kubernetes() {
    let addresses = ["10.128.0.3/24", "fd01:0:0:1::3/64"];
    let v4 = [
        "10.128.0.0/16",
        "172.31.0.0/16",
        "169.254.0.5/32",
        "100.64.0.0/16",
    ];
    let v6 = ["fd01::/48", "fd02::/112", "fd69::5/128", "fd98::/64"];
    let routes = [routes("10.128.0.1", &v4), routes("fd01:0:0:1::1", &v6)].concat();
    assert_eq!(
        annotated(&networks(), &[port("default", Role::Primary, &addresses)]),
        json!({"default": {
            "ip_addresses": addresses, "mac_address": "0a:58:0a:80:00:03",
            "gateway_ips": ["10.128.0.1", "fd01:0:0:1::1"], "routes": routes, "role": "primary",
        }})
    );
}

#[test]
fn a_user_defined_network_takes_the_default_route_and_the_services() {
    let ports = [
        port("default", Role::InfrastructureLocked, &["10.128.0.3/24"]),
        port("cluster_udn_red", Role::Primary, &["10.150.0.3/29"]),
    ];
    assert_eq!(interface(&networks(), &ports[1]).unwrap().name, "ovn-udn1");
    assert_eq!(
        annotated(&networks(), &ports),
        json!({
            "default": {
                "ip_addresses": ["10.128.0.3/24"], "ip_address": "10.128.0.3/24", "mac_address": "0a:58:0a:80:00:03",
                "routes": routes("10.128.0.1", &["10.128.0.0/16", "100.64.0.0/16"]), "role": "infrastructure-locked",
            },
            "my-shop/red": {
                "ip_addresses": ["10.150.0.3/29"], "ip_address": "10.150.0.3/29", "mac_address": "0a:58:0a:96:00:03",
                "gateway_ips": ["10.150.0.1"], "gateway_ip": "10.150.0.1", "role": "primary",
                "routes": routes("10.150.0.1", &["10.150.0.0/16", "172.31.0.0/16", "100.65.0.0/16"]),
            },
        })
    );
}

#[test]
fn a_namespace_that_needs_a_user_defined_network_never_gets_the_default_one_alone() {
    let (mut networks, red) = (networks(), NetworkName::from("cluster_udn_red"));
    let default = NetworkName::default_network();
    let alone = vec![(default.clone(), Role::Primary)];
    assert_eq!(roles(&networks, "shop", false), Ok(alone));
    let code = |networks: &Networks| roles(networks, "shop", true).unwrap_err().code;
    assert_eq!(code(&networks), Code::TRY_AGAIN);

    networks.primary.insert("shop".into(), red.clone());
    let both = vec![
        (default, Role::InfrastructureLocked),
        (red.clone(), Role::Primary),
    ];
    assert_eq!(roles(&networks, "shop", true), Ok(both));
    assert!(roles(&networks, "shop", false).is_err());

    networks.built.remove(&red);
    assert_eq!(code(&networks), Code::TRY_AGAIN);
}

#[test]
fn an_address_outside_the_nodes_subnet_is_reported() {
    let port = port("default", Role::Primary, &["10.128.9.3/24"]);
    let failure = interface(&networks(), &port).unwrap_err();
    assert!(failure.msg.contains("10.128.9.3/24"), "{failure}");
}

#[test]
fn an_address_that_two_networks_contain_is_ambiguous() {
    let mut networks = networks();
    let port = port("cluster_udn_red", Role::Primary, &["10.150.0.3/29"]);
    assert_eq!(unambiguous(&networks, &port), [port.addresses[0].ip]);
    let twin = networks.built[&port.network].clone();
    networks.built.insert("cluster_udn_blue".into(), twin);
    assert!(unambiguous(&networks, &port).is_empty());
}
