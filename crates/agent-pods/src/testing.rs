//! The node that the tests use.

use model::address::{InterfaceAddr, Prefix};
use model::gateway::GatewayMode;
use model::network::Network;
use pod_network::{Networks, NodeNetwork};

fn parsed<T: std::str::FromStr<Err: std::fmt::Debug>>(texts: &[&str]) -> Vec<T> {
    texts.iter().map(|text| text.parse().unwrap()).collect()
}

fn built(network: Network, subnets: &[&str]) -> NodeNetwork {
    let subnets: Vec<Prefix> = parsed(subnets);
    let nth = |subnets: &[Prefix], offset| {
        let address = |subnet: &Prefix| InterfaceAddr {
            ip: subnet.nth(offset).unwrap(),
            len: subnet.bits(),
        };
        subnets.iter().map(address).collect()
    };
    NodeNetwork {
        switch: network.name.switch(&"n1".into()),
        gateway_router: network.name.gateway_router(&"n1".into()),
        management_port: network.name.management_lsp(&"n1".into()),
        gateways: nth(&subnets, 1),
        management: nth(&subnets, 2),
        join: nth(&network.join_subnets, 2),
        mtu: 1500,
        subnets,
        network,
    }
}

/// A dual-stack default network, and `cluster_udn_red` with room for four pods.
pub(crate) fn networks() -> Networks {
    let default = Network {
        subnets: parsed(&["10.128.0.0/16/24", "fd01::/48/64"]),
        join_subnets: parsed(&["100.64.0.0/16", "fd98::/64"]),
        ..testkit::mk_network()
    };
    let red = Network {
        name: "cluster_udn_red".into(),
        subnets: parsed(&["10.150.0.0/16/29"]),
        join_subnets: parsed(&["100.65.0.0/16"]),
        ..testkit::mk_network()
    };
    let all = [
        built(default, &["10.128.0.0/24", "fd01:0:0:1::/64"]),
        built(red, &["10.150.0.0/29"]),
    ];
    Networks {
        node: "n1".into(),
        chassis: "n1".to_owned(),
        gateway_mode: GatewayMode::Shared,
        bridge_addresses: Vec::new(),
        host_addresses: Vec::new(),
        masquerade_subnets: parsed(&["169.254.0.0/17", "fd69::/112"]),
        service_cidrs: parsed(&["172.31.0.0/16", "fd02::/112"]),
        built: all.map(|one| (one.network.name.clone(), one)).into(),
        primary: [].into(),
    }
}
