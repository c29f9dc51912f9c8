//! The bridge flows for session affinity of the clients that the host forwards.
//!
//! The gateway router hashes a 16-bit key that the bridge gives each client. Without a timeout, the key is a hash of the client's
//! address. With one, it is drawn from the client's first connection, and kept in a learned flow until that is idle.

use std::net::IpAddr;

use model::ovs::Flow;
use plan_node::bridge::{AFFINITY_TABLE, FROM_HOST, FRONTEND_TABLE, HASH_CLIENT};

const KEY: &str = "NXM_OF_ETH_DST[0..15]";
/// The most clients that a node remembers for one cluster IP.
const MAX_CLIENTS: u32 = 10_000;

pub(crate) fn flows(cluster_ip: IpAddr, timeout: Option<u32>) -> Vec<Flow> {
    let (to, ether_type, fields, cookie) = match cluster_ip {
        IpAddr::V4(ip) => ("ip,nw_dst", "0x800", "NXM_OF_IP", ip.to_bits().into()),
        IpAddr::V6(ip) => (
            "ipv6,ipv6_dst",
            "0x86dd",
            "NXM_NX_IPV6",
            ip.to_bits() % (1 << 32),
        ),
    };
    let flow = |from: &str, actions: &str| {
        Flow::new(
            FRONTEND_TABLE,
            100,
            format!("{from},{to}={cluster_ip}"),
            actions,
        )
    };
    let Some(seconds) = timeout else {
        return vec![flow(FROM_HOST, HASH_CLIENT)];
    };
    // A learned flow sets reg1 back, so only an unknown client matches the second flow. reg5 ends the recursion.
    let look_up = format!(
        "set_field:0x3->reg1,set_field:0x1->reg5,resubmit(,{AFFINITY_TABLE}),resubmit(,{FRONTEND_TABLE}),set_field:0x2->reg1"
    );
    // Open vSwitch counts the learned flows by cookie.
    let learn = format!(
        "multipath(symmetric_l3l4+udp,0,modulo_n,65535,0,{KEY}),\
        learn(table={AFFINITY_TABLE},idle_timeout={seconds},cookie={cookie:#x},limit={MAX_CLIENTS},eth_type={ether_type},\
        {fields}_SRC[],{fields}_DST[],load:{KEY}->{KEY},load:0x2->NXM_NX_REG1[])"
    );
    vec![
        flow(&format!("{FROM_HOST},reg5=0"), &look_up),
        flow("reg1=0x3", &learn),
    ]
}
