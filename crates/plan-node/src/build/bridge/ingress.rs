//! Flows that carry Service traffic between the uplink and the gateway routers.
//!
//! These flows do not depend on any Service. The Services component owns [`FRONTEND_TABLE`], where each node port and external
//! address selects a network. A packet that selects none takes its usual path.
//!
//! ```text
//!  uplink (shared mode) -> table 8: to a frontend? -> table 7: commit with the network's mark -> patch port
//!  patch port -> table 8: from a frontend? -> table 10 -> uplink
//!                                                 '-> conntrack -> table 6: related to a frontend -> uplink
//!                                                                      '-> table 9: SNAT that OVN omitted -> table 0
//! ```

use model::address::Family;
use model::ovs::Flow;

use super::{BridgeInput, BridgeNetwork, ServiceInput, ZONE, commit, mark, output, words};
use crate::north::marks::UNANSWERED;

/// The table of node ports and external addresses. The node's plan has no flow in it.
pub const FRONTEND_TABLE: u8 = 8;
/// The table in which Open vSwitch learns the clients of Services whose session affinity expires.
pub const AFFINITY_TABLE: u8 = 16;
const REPLY_TABLE: u8 = 6;
const DISPATCH_TABLE: u8 = 7;
const LATE_SNAT_TABLE: u8 = 9;
const OUTBOUND_TABLE: u8 = 10;
const REASSEMBLED_TABLE: u8 = 11;
const TRACKED_DISPATCH_TABLE: u8 = 12;

/// Matches, in [`FRONTEND_TABLE`], packets from the uplink.
pub const FROM_UPLINK: &str = "reg1=0";
/// Matches, in [`FRONTEND_TABLE`], packets from a gateway router.
pub const FROM_ROUTER: &str = "reg1=0x1";
/// Matches, in [`FRONTEND_TABLE`], packets that the host forwards to a cluster IP.
pub const FROM_HOST: &str = "reg1=0x2";
/// The action for such a packet that keeps a hash of the client's address, which SNAT then hides. The gateway router receives it in
/// the source MAC address.
pub const HASH_CLIENT: &str = "multipath(nw_src,0,modulo_n,65535,0,NXM_OF_ETH_DST[0..15])";
/// The action for such a packet that omits the SNAT.
pub const KEEP_CLIENT: &str = "set_field:0x1->reg4";

/// The actions of a flow in [`FRONTEND_TABLE`] that assigns a packet to a network.
#[must_use]
pub fn select_network(network_id: u16) -> String {
    format!("set_field:{:#x}->reg0", mark(network_id))
}

pub(super) fn flows(input: &BridgeInput) -> Vec<Flow> {
    let mut flows = Vec::new();
    for services in input.services.iter().filter(|s| s.load_balancers) {
        if !input.exit().is_host() {
            flows.extend(inbound(input, Family::of(services.node)));
            flows.extend(fragments(input, Family::of(services.node)));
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
        flows.extend(replies(input, family, network));
    }
    flows
}

/// Open vSwitch hides the ports of fragments, so conntrack must reassemble them before they can match a frontend.
fn fragments(input: &BridgeInput, family: Family) -> [Flow; 4] {
    let BridgeInput { uplink, mac, .. } = input;
    let (ip, ..) = words(family);
    let fragment = format!("{ip},in_port={uplink},dl_dst={mac},nw_frag=yes");
    let reassemble = format!("ct(table={REASSEMBLED_TABLE},zone={ZONE},nat)");
    let classify = format!("resubmit(,{FRONTEND_TABLE}),resubmit(,{TRACKED_DISPATCH_TABLE})");
    [
        Flow::new(0, 61, fragment, reassemble),
        Flow::new(REASSEMBLED_TABLE, 0, "", classify),
        Flow::new(TRACKED_DISPATCH_TABLE, 10, "reg0=0", "resubmit(,1)"),
        Flow::new(
            TRACKED_DISPATCH_TABLE,
            0,
            "",
            format!("resubmit(,{DISPATCH_TABLE})"),
        ),
    ]
}

/// Replies from external addresses that need no conntrack lookup.
///
/// ovn-controller sends rejections, and packets that waited for neighbor discovery. Its packets cannot recirculate here.
fn replies(input: &BridgeInput, family: Family, network: &BridgeNetwork) -> [Flow; 2] {
    let (ip, ..) = words(family);
    let port_unreachable = match family {
        Family::V4 => "icmp,icmp_type=3,icmp_code=3",
        Family::V6 => "icmp6,icmp_type=1,icmp_code=4",
    };
    let own = format!("{ip},reg0={:#x}", mark(network.network_id));
    [own.as_str(), port_unreachable].map(|kind| {
        let matches = format!("{kind},in_port={}", network.patch);
        Flow::new(OUTBOUND_TABLE, 10, matches, output(input.uplink))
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
        let classify =
            format!("set_field:0x1->reg1,resubmit(,{FRONTEND_TABLE}),resubmit(,{OUTBOUND_TABLE})");
        flows.push(Flow::new(0, 11, from_router, classify));
    }
    let track = format!("ct(table={REPLY_TABLE},zone={ZONE})");
    flows.push(Flow::new(OUTBOUND_TABLE, 0, ip, track));
    flows
}

/// OVN does not SNAT load-balanced packets that follow the first one before any reply, such as a retransmitted SYN or a one-way
/// UDP stream. The default network's router keeps its SNAT entries in zone 0, so the bridge can apply them.
///
/// If the first packet was lost before its SNAT, the bridge creates the entry, but only for traffic that the router has marked,
/// that comes from the host, or that goes to pods.
fn late_snat(services: &ServiceInput, network: &BridgeNetwork, from_router: &str) -> Vec<Flow> {
    let ServiceInput { node, host, .. } = services;
    let family = Family::of(*node);
    let (ip, source, destination) = words(family);
    let apply = format!("ct(table={LATE_SNAT_TABLE},nat)");
    let create = format!("ct(commit,table={LATE_SNAT_TABLE},nat(src={node}))");
    let pods = network.advertised.iter().filter(|s| s.family() == family);
    let pods = pods.map(|subnet| format!("{destination}={subnet}"));
    let balanced = pods.chain([format!("{source}={host}"), "reg2=0x1".to_owned()]);
    let balanced = balanced.map(|field| format!("{from_router},{field}"));
    let translated = format!("{ip},{source}={node}");
    let marked = format!("pkt_mark={UNANSWERED:#x},in_port={}", network.patch);
    let unmark = "set_field:0->pkt_mark,set_field:0x1->reg2,resubmit(,0)";
    balanced
        .map(|matches| Flow::new(REPLY_TABLE, 6, matches, create.as_str()))
        .chain([
            Flow::new(0, 700, marked, unmark),
            Flow::new(REPLY_TABLE, 5, from_router, apply),
            Flow::new(LATE_SNAT_TABLE, 10, translated, "resubmit(,0)"),
        ])
        .collect()
}
