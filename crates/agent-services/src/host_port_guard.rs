//! Closes a `hostPort` to pods and other nodes until its node has published it, so that their switches translate it.
//!
//! A pod whose switch does not know the port reaches it with a node's address, which hides both ends from policies.
//! The receiving node cannot distinguish that pod from its host, so it refuses both. External clients are unaffected.

use std::net::IpAddr;

use host::nft::elements::{BaseChain, Elements};
use model::{Family, Prefix};
use plan_services::{Cluster, Frontend, NodePorts, Protocol};
use pod_network::Networks;

fn keyword(family: Family) -> &'static str {
    match family {
        Family::V4 => "ip",
        Family::V6 => "ip6",
    }
}

pub(crate) fn sets() -> impl Iterator<Item = String> {
    Family::ALL.into_iter().flat_map(|family| {
        let (ip, v) = (keyword(family), family.version());
        [
            format!("set host-ports-{v} {{ typeof {ip} daddr . meta l4proto . th dport; }}"),
            format!("set nodes-{v} {{ typeof {ip} saddr; }}"),
            // With --terse, nft can delete an interval only if it is part of a concatenation.
            format!("set pods-{v} {{ typeof {ip} saddr . {ip} daddr; flags interval; }}"),
        ]
    })
}

/// A NAT chain sees only a connection's first packet. This one runs before any SNAT.
pub(crate) fn chain(own_subnets: &[Prefix]) -> BaseChain {
    let mut rules = vec![
        "ct status & dnat == 0 accept".to_owned(),
        "fib saddr type local accept".to_owned(),
    ];
    for subnet in own_subnets {
        let (ip, v) = (keyword(subnet.family()), subnet.family().version());
        // nft knows the type of `proto-dst` only for a single protocol.
        rules.extend([Protocol::Tcp, Protocol::Udp, Protocol::Sctp].map(|protocol| {
            format!(
                "meta l4proto {} ct original {ip} daddr . meta l4proto . ct original proto-dst @host-ports-{v} accept",
                protocol as u8
            )
        }));
        let clients = [format!("@nodes-{v}"), format!(". {ip} daddr @pods-{v}")];
        rules.extend(clients.map(|set| {
            format!("oifname \"ovn-k8s-mp0\" {ip} daddr {subnet} {ip} saddr {set} counter drop")
        }));
    }
    BaseChain {
        name: "host-port-guard",
        hook: "type nat hook postrouting priority 90",
        rules,
    }
}

/// The guarded clients and the open ports. There are none while no policy or EgressIP can apply.
pub(crate) fn elements(networks: &Networks, cluster: &Cluster, nodes: &NodePorts) -> Elements {
    let Some(network) = networks.default_network() else {
        return Elements::new();
    };
    if !nodes.has_restrictions() {
        return Elements::new();
    }
    let element = |set: &str, ip: IpAddr, key: String| {
        let set = format!("{set}-{}", Family::of(ip).version());
        ((set, key), String::new())
    };
    let hosts = nodes.addresses();
    let hosts = hosts.map(|ip| element("nodes", ip, ip.to_string()));
    let pods = network.network.prefixes();
    let pods = pods.flat_map(|range| {
        let subnets = network.subnets.iter();
        subnets
            .filter(move |own| own.family() == range.family())
            .map(move |own| element("pods", own.network(), format!("{range} . {own}")))
    });
    let open = plan_services::host_ports::translated(network, cluster, nodes);
    let open = open.map(|Frontend { ip, protocol, port }| {
        element(
            "host-ports",
            ip,
            format!("{ip} . {} . {port}", protocol as u8),
        )
    });
    hosts.chain(pods).chain(open).collect()
}
