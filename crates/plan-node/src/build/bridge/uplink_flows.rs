//! The flows by which the host and the gateway routers share the uplink and the node's addresses.

use std::net::IpAddr;

use model::address::{Family, Prefix};
use model::node::addresses::MANAGEMENT;
use model::ovs::Flow;

use super::{
    BridgeInput, BridgeNetwork, ServiceInput, ZONE, commit, ingress, mark, output, services,
    translate, words,
};
use crate::datapath::Exit;

/// `ct_mark` of the host's connections (OVN-Kubernetes: 2).
const HOST_MARK: u32 = 2;
/// UDP port of Geneve (RFC 8926).
const GENEVE: u16 = 6081;
const ANY_GROUP: &str = "dl_dst=01:00:00:00:00:00/01:00:00:00:00:00";

/// The whole table, sorted.
#[must_use]
pub fn full(input: &BridgeInput) -> Vec<Flow> {
    let uplink = input.uplink;
    let mac = input.mac;
    let mut flows = vec![
        // The rest for our MAC is the host's, and so is what goes to everybody.
        Flow::new(0, 10, format!("in_port={uplink},dl_dst={mac}"), "LOCAL"),
        Flow::new(0, 5, format!("in_port={uplink},{ANY_GROUP}"), "LOCAL"),
        Flow::new(0, 10, "in_port=LOCAL", output(uplink)),
        // Of the node address's traffic, what is no network's is the host's; sessions picked up after a restart too.
        Flow::new(1, 0, "", "LOCAL"),
    ];
    for address in &input.addresses {
        flows.extend(host_address(input, *address));
        if input.tunnels {
            flows.extend(tunnels(input, Family::of(*address)));
        }
    }
    for network in &input.networks {
        flows.extend(patch(input, network));
        for subnet in &network.pod_subnets {
            flows.extend(pods(input, network, *subnet));
            flows.extend(management(input, network, *subnet));
        }
        for address in &input.addresses {
            flows.extend(gateway_address(input, network, *address));
        }
    }
    flows.extend(services::flows(input));
    flows.extend(ingress::flows(input));
    for services in input.services.iter().filter(|s| s.load_balancers) {
        flows.extend(forged(input, services));
        // Devices on top of the bridge, such as macvlan, have their own MAC addresses.
        flows.push(Flow::new(0, 1, format!("in_port={uplink}"), "LOCAL"));
    }
    flows.sort();
    flows.dedup();
    flows
}

/// Drops the sources that NetworkPolicies take for the node, and those that the host would masquerade to such a source.
fn forged(input: &BridgeInput, services: &ServiceInput) -> Vec<Flow> {
    let (uplink, family) = (input.uplink, Family::of(services.host));
    let (ip, source, _) = words(family);
    let default = input.networks.iter().filter(|n| n.network_id == 0);
    let subnets = default.flat_map(|network| &network.pod_subnets);
    let management = subnets.filter(|subnet| subnet.family() == family);
    let management = management.filter_map(|subnet| subnet.nth(MANAGEMENT));
    let addresses = [services.host, services.ovn].into_iter().chain(management);
    let addresses = addresses.map(|own| (700, format!("{ip},in_port={uplink},{source}={own}")));
    // A router with a link-local address must still be able to send ICMP errors.
    let protocols = match family {
        Family::V4 => ["tcp", "udp", "sctp"],
        Family::V6 => ["tcp6", "udp6", "sctp6"],
    };
    let (subnet, is_local) = (services.masquerade, input.exit().is_host());
    let subnet = (protocols.into_iter().filter(|_| is_local)).map(|protocol| {
        (
            699,
            format!("{protocol},in_port={uplink},{source}={subnet}"),
        )
    });
    (addresses.chain(subnet))
        .map(|(priority, matches)| Flow::new(0, priority, matches, "drop"))
        .collect()
}

/// Tunnels of the host, without conntrack.
fn tunnels(input: &BridgeInput, family: Family) -> [Flow; 2] {
    let BridgeInput { uplink, mac, .. } = input;
    let udp = match family {
        Family::V4 => "udp",
        Family::V6 => "udp6",
    };
    let own = format!("{udp},in_port={uplink},dl_dst={mac},tp_dst={GENEVE}");
    let others = format!("{udp},in_port=LOCAL,tp_dst={GENEVE}");
    [
        Flow::new(0, 205, own, "LOCAL"),
        Flow::new(0, 200, others, output(*uplink)),
    ]
}

/// The host's share of an address.
fn host_address(input: &BridgeInput, address: IpAddr) -> Vec<Flow> {
    let BridgeInput { uplink, mac, .. } = input;
    let (ip, source, destination) = words(Family::of(address));
    // What was translated here goes back as it came; networks that are not known yet may rely on it.
    let translates = input.networks.iter().any(|n| !n.masquerade.is_empty());
    let back = if translates || !input.unknown.is_empty() {
        ",nat"
    } else {
        ""
    };
    let everybody = std::iter::once("LOCAL".to_owned())
        .chain(input.networks.iter().map(|network| output(network.patch)))
        .chain(input.unknown.iter().map(|patch| output(*patch)))
        .collect::<Vec<_>>()
        .join(",");
    let mut flows = vec![
        Flow::new(
            0,
            100,
            format!("{ip},in_port=LOCAL,{source}={address}"),
            format!("{},{}", commit(HOST_MARK), output(*uplink)),
        ),
        Flow::new(
            0,
            50,
            format!("{ip},in_port={uplink},dl_dst={mac},{destination}={address}"),
            format!("ct(table=1,zone={ZONE}{back})"),
        ),
        Flow::new(
            1,
            50,
            format!("ct_state=+new+trk,{ip}"),
            format!("{},LOCAL", commit(HOST_MARK)),
        ),
    ];
    // The kernel answers for the address, once; answers of others feed host and gateway routers alike.
    match address {
        IpAddr::V4(_) => flows.extend([
            Flow::new(
                0,
                30,
                format!("arp,in_port={uplink},arp_tpa={address},arp_op=1"),
                "LOCAL",
            ),
            Flow::new(0, 20, format!("arp,in_port={uplink}"), everybody),
        ]),
        // Neighbor discovery is IP, so its rows have to beat those for the address.
        IpAddr::V6(_) => flows.extend([
            Flow::new(
                0,
                130,
                format!("icmp6,in_port={uplink},icmp_type=135,icmp_code=0,nd_target={address}"),
                "LOCAL",
            ),
            Flow::new(
                0,
                120,
                format!("icmp6,in_port={uplink},icmp_type=136"),
                everybody,
            ),
        ]),
    }
    flows
}

/// A network's rows that no address is part of.
fn patch(input: &BridgeInput, network: &BridgeNetwork) -> Vec<Flow> {
    let patch = network.patch;
    let mark = mark(network.network_id);
    let mut flows = vec![
        // Nothing else leaves OVN: wrong sources, join addresses.
        Flow::new(0, 9, format!("in_port={patch}"), "drop"),
    ];
    for state in ["+est+trk", "+rel+trk"] {
        flows.push(Flow::new(
            1,
            100,
            format!("ct_state={state},ct_mark={mark:#x}"),
            output(patch),
        ));
    }
    if input.addresses.iter().any(IpAddr::is_ipv6) {
        flows.push(Flow::new(
            0,
            120,
            format!("icmp6,in_port={patch},dl_src={},icmp_type=135", input.mac),
            output(input.uplink),
        ));
    }
    flows
}

/// Pods of the node with their own addresses, without conntrack.
fn pods(input: &BridgeInput, network: &BridgeNetwork, subnet: Prefix) -> [Flow; 2] {
    let BridgeInput { uplink, mac, .. } = input;
    let (ip, source, destination) = words(subnet.family());
    let (inward, to, from) = match input.exit() {
        Exit::GatewayRouter => (
            format!("{ip},in_port={uplink},dl_dst={mac},{destination}={subnet}"),
            output(network.patch),
            network.patch.to_string(),
        ),
        Exit::Host => (
            format!("{ip},in_port={uplink},{destination}={subnet}"),
            "LOCAL".to_owned(),
            "LOCAL".to_owned(),
        ),
    };
    [
        Flow::new(0, 300, inward, to),
        Flow::new(
            0,
            104,
            format!("{ip},in_port={from},dl_src={mac},{source}={subnet}"),
            output(*uplink),
        ),
    ]
}

/// Connections to the management port's address bypass OVN. The host replies over BGP's route, so a switch with a stateful
/// ACL or a load balancer would see one direction and drop them.
///
/// Ephemeral ports are left out, because the host's own connections from that address leave through OVN.
fn management(input: &BridgeInput, network: &BridgeNetwork, subnet: Prefix) -> Vec<Flow> {
    let BridgeInput { uplink, mac, .. } = input;
    let is_affected = !input.exit().is_host()
        && network.network_id == 0
        && input.services.iter().any(|own| own.load_balancers);
    let Some(address) = subnet.nth(MANAGEMENT).filter(|_| is_affected) else {
        return Vec::new();
    };
    let (_, _, destination) = words(subnet.family());
    let protocols = match subnet.family() {
        Family::V4 => ["tcp", "sctp"],
        Family::V6 => ["tcp6", "sctp6"],
    };
    let flows = protocols.map(|protocol| {
        let matches = format!(
            "{protocol},in_port={uplink},dl_dst={mac},{destination}={address},tp_dst=0x0/0x8000"
        );
        Flow::new(0, 302, matches, "LOCAL")
    });
    flows.into()
}

/// A network's share of an address: what its gateway router translated, and its neighbor requests.
fn gateway_address(input: &BridgeInput, network: &BridgeNetwork, address: IpAddr) -> Vec<Flow> {
    let BridgeInput { uplink, mac, .. } = input;
    let patch = network.patch;
    let (ip, source, _) = words(Family::of(address));
    let mark = mark(network.network_id);
    let own = |address: &IpAddr| format!("{ip},in_port={patch},dl_src={mac},{source}={address}");
    let mut flows = if network.network_id == 0 {
        let actions = format!("{},{}", commit(mark), output(*uplink));
        vec![Flow::new(0, 100, own(&address), actions)]
    } else {
        // Several gateway routers share the address: a port that two of them chose must not be one connection.
        let actions = format!("{},{}", translate(mark, &address), output(*uplink));
        let masquerade = network.masquerade.iter();
        let masquerade = masquerade.filter(|ip| Family::of(**ip) == Family::of(address));
        let first = |ip: &IpAddr| {
            let mut same = input.addresses.iter();
            same.find(|other| Family::of(**other) == Family::of(*ip)) == Some(&address)
        };
        let translated = masquerade
            .filter(|ip| first(ip))
            .map(|ip| Flow::new(0, 100, own(ip), actions.clone()));
        let own = Flow::new(0, 99, own(&address), actions.clone());
        translated.chain([own]).collect()
    };
    if address.is_ipv4() {
        // Not to the host, which would see its own address in use.
        flows.push(Flow::new(
            0,
            20,
            format!("arp,in_port={patch},dl_src={mac},arp_spa={address}"),
            output(*uplink),
        ));
    }
    flows
}
