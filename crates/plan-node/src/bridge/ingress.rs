//! Flows that carry Service traffic between the uplink and the gateway routers.
//!
//! These flows do not depend on any Service. The Services component owns [`FRONTEND_TABLE`], where each node port and external
//! address selects a network. A packet that selects none takes its usual path.
//!
//! ```text
//!  uplink (shared mode) -> table 8: which network? -> table 7: commit with its mark -> patch port
//!  patch port, unknown source -> table 6: reply with the network's mark -> uplink
//!                                     '-> table 9: SNAT that the gateway router omitted -> table 0
//! ```

use model::address::Family;
use model::gateway::GatewayMode;
use model::ovs::Flow;

use super::{BridgeInput, BridgeNetwork, ServiceInput, ZONE, commit, mark, output, words};

/// The table of node ports and external addresses. The node's plan has no flow in it.
pub const FRONTEND_TABLE: u8 = 8;
const REPLY_TABLE: u8 = 6;
const DISPATCH_TABLE: u8 = 7;
const LATE_SNAT_TABLE: u8 = 9;

/// The actions of a flow in [`FRONTEND_TABLE`] that sends a packet to a network's gateway router.
#[must_use]
pub fn select_network(network_id: u16) -> String {
    format!("set_field:{:#x}->reg0", mark(network_id))
}

pub(super) fn flows(input: &BridgeInput) -> Vec<Flow> {
    let mut flows = Vec::new();
    for services in input.services.iter().filter(|s| s.load_balancers) {
        if input.mode == GatewayMode::Shared {
            flows.extend(inbound(input, Family::of(services.node)));
        }
        flows.extend(outbound(input, services));
    }
    flows
}

/// Frontends are matched before conntrack, because the load balancer needs every recirculation of the userspace datapath.
fn inbound(input: &BridgeInput, family: Family) -> Vec<Flow> {
    let BridgeInput { uplink, mac, .. } = input;
    let (ip, _, destination) = words(family);
    let icmp = match family {
        Family::V4 => "icmp",
        Family::V6 => "icmp6",
    };
    let classify = format!("resubmit(,{FRONTEND_TABLE}),resubmit(,{DISPATCH_TABLE})");
    let track = format!("ct(table=1,zone={ZONE},nat)");
    let mut flows = vec![
        Flow::new(
            0,
            60,
            format!("{ip},in_port={uplink},dl_dst={mac}"),
            classify,
        ),
        // An ICMP error may belong to a connection to an external address.
        Flow::new(DISPATCH_TABLE, 5, icmp, track.as_str()),
        Flow::new(DISPATCH_TABLE, 0, ip, "LOCAL"),
    ];
    for address in input.addresses.iter().filter(|a| Family::of(**a) == family) {
        let own = format!("{ip},{destination}={address}");
        flows.push(Flow::new(DISPATCH_TABLE, 10, own, track.as_str()));
    }
    for network in &input.networks {
        let (patch, mark) = (network.patch, mark(network.network_id));
        let to_router = format!("{},{}", commit(mark), output(patch));
        let reply = format!("ct_state=+rpl+trk,ct_mark={mark:#x},in_port={patch}");
        flows.extend([
            Flow::new(
                DISPATCH_TABLE,
                20,
                format!("{ip},reg0={mark:#x}"),
                to_router,
            ),
            Flow::new(REPLY_TABLE, 10, reply, output(*uplink)),
        ]);
        flows.extend(rejections(input, family, patch));
    }
    flows
}

/// Rejections for external addresses. They come from ovn-controller, so they cannot recirculate to reach [`REPLY_TABLE`].
fn rejections(input: &BridgeInput, family: Family, patch: u32) -> [Flow; 2] {
    let kinds = match family {
        Family::V4 => ["tcp,tcp_flags=+rst", "icmp,icmp_type=3,icmp_code=3"],
        Family::V6 => ["tcp6,tcp_flags=+rst", "icmp6,icmp_type=1,icmp_code=4"],
    };
    kinds.map(|kind| {
        let matches = format!("{kind},in_port={patch},dl_src={}", input.mac);
        Flow::new(0, 12, matches, output(input.uplink))
    })
}

/// Packets from a gateway router whose source is neither the node nor a local pod.
fn outbound(input: &BridgeInput, services: &ServiceInput) -> Vec<Flow> {
    let (ip, ..) = words(Family::of(services.node));
    let mut flows = Vec::new();
    for network in &input.networks {
        let from_router = format!("{ip},in_port={},dl_src={}", network.patch, input.mac);
        if network.network_id == 0 {
            flows.extend(late_snat(services, network, &from_router));
        }
        let track = format!("ct(table={REPLY_TABLE},zone={ZONE})");
        flows.push(Flow::new(0, 11, from_router, track));
    }
    flows
}

/// OVN does not SNAT load-balanced packets that follow the first one before any reply, such as a retransmitted SYN or a one-way
/// UDP stream. The default network's router keeps its SNAT entries in zone 0, so the bridge can apply them.
///
/// If the first packet was lost before its SNAT, the bridge creates the entry, but only for traffic from the host or to pods.
fn late_snat(services: &ServiceInput, network: &BridgeNetwork, from_router: &str) -> Vec<Flow> {
    let ServiceInput { node, host, .. } = services;
    let family = Family::of(*node);
    let (ip, source, destination) = words(family);
    let apply = format!("ct(table={LATE_SNAT_TABLE},nat)");
    let create = format!("ct(commit,table={LATE_SNAT_TABLE},nat(src={node}))");
    let pods = network.advertised.iter().filter(|s| s.family() == family);
    let pods = pods.map(|subnet| format!("{destination}={subnet}"));
    let balanced = pods.chain([format!("{source}={host}")]);
    let balanced = balanced.map(|field| format!("{from_router},{field}"));
    let translated = format!("{ip},{source}={node}");
    balanced
        .map(|matches| Flow::new(REPLY_TABLE, 6, matches, create.as_str()))
        .chain([
            Flow::new(REPLY_TABLE, 5, from_router, apply),
            Flow::new(LATE_SNAT_TABLE, 10, translated, "resubmit(,0)"),
        ])
        .collect()
}
