//! Tests of the key mapping and of the comparison of claims with ports.

use api::layer2_port::Layer2PortSpec;
use model::address::{ClusterSubnet, Prefix};
use model::network::Layer2;
use pod_network::Networks;

use super::plan::plan;
use super::pool::Pool;
use crate::port::tests::port;
use crate::port::{Port, Role};

const RED: &str = "cluster_udn_red";

fn networks(subnets: &[&str], excluded: &[&str]) -> Networks {
    let parse =
        |texts: &[&str]| Vec::<Prefix>::from_iter(texts.iter().map(|text| text.parse().unwrap()));
    let mut networks = crate::testing::networks();
    let network = &mut networks.built.get_mut(&RED.into()).unwrap().network;
    network.id = 7;
    network.transport = model::network::Transport::Geneve;
    network.subnets = parse(subnets)
        .into_iter()
        .map(|cidr| ClusterSubnet {
            cidr,
            host_len: cidr.bits(),
        })
        .collect();
    network.layer2 = Some(Layer2 {
        switch_key: 1,
        router_key: 2,
        transit_subnets: Vec::new(),
        excluded: parse(excluded),
    });
    networks
}

fn all(subnets: &[&str], excluded: &[&str]) -> Vec<String> {
    let pool = Pool::of(&networks(subnets, excluded).built[&RED.into()].network).unwrap();
    assert_eq!(pool.addresses(pool.keys().end), None);
    pool.keys()
        .map(|key| {
            Vec::from_iter(
                pool.addresses(key)
                    .unwrap()
                    .iter()
                    .map(|a| a.ip.to_string()),
            )
            .join(" ")
        })
        .collect()
}

#[test]
fn keys_skip_infrastructure_reserved_and_broadcast_addresses() {
    let excluded = [
        "10.0.0.8/30",
        "10.0.0.0/29",
        "10.0.0.4/31",
        "10.0.0.13/32",
        "fd00::/112",
    ];
    assert_eq!(
        all(&["fd00::/64", "10.0.0.0/28"], &excluded),
        ["10.0.0.12 fd00::1:0", "10.0.0.14 fd00::1:1"]
    );
    assert_eq!(all(&["fd00::/48"], &[]).len(), 32_000);
    assert!(
        all(&["10.0.0.0/30"], &[]).is_empty() && all(&["10.0.0.0/24"], &["10.0.0.0/24"]).is_empty()
    );
}

#[test]
fn claims_are_compared_with_the_local_ports() {
    let mut networks = networks(&["10.0.0.0/24"], &[]);
    let local = |key| Port {
        tunnel_key: Some(key),
        ..port(RED, Role::Primary, &[])
    };
    let other = Layer2PortSpec {
        network: RED.into(),
        node: "other".into(),
        pod: "a/b".into(),
        ..Layer2PortSpec::default()
    };
    let own = Layer2PortSpec {
        node: networks.node.to_string(),
        chassis: networks.chassis.clone(),
        ..other.clone()
    };
    let others =
        ["7-258", "7-259", "8-261", "7-0262", "7-1", "7-9999", "x"].map(|name| (name, &other));
    let claims = others
        .into_iter()
        .chain([("7-256", &own), ("7-257", &own)])
        .collect();
    let ports = [256, 259, 260].map(local);
    let planned = plan(&networks, &ports, &claims);
    let remote = Vec::from_iter(
        planned
            .remote
            .values()
            .flatten()
            .map(|port| (port.key, &*port.addresses)),
    );
    assert_eq!(remote, [(258, "0a:58:0a:00:00:05 10.0.0.5")]);
    assert_eq!(planned.surplus, ["7-257"]);
    assert_eq!(planned.unclaimed, [local(260)]);
    assert!(
        planned
            .conflict
            .unwrap()
            .ends_with("delete pod my-shop/web")
    );

    networks.built.clear();
    let unknown = plan(&networks, &ports, &claims);
    assert!(unknown.remote.is_empty() && unknown.surplus == ["7-257"]);
}
