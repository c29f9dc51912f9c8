//! The `hostPort` rules of a node whose Services are not noverlay's. Otherwise, the node-agent writes them. No I/O.

use std::net::IpAddr;

use pod_network::host_ports::{CHAIN, HOOK, TABLE, rules};

/// An `nft` command that replaces the table atomically.
pub(crate) fn command(node_ips: &[IpAddr]) -> String {
    let mut commands = vec![
        format!("nft add table inet {TABLE}"),
        format!("flush table inet {TABLE}"),
        format!("add chain inet {TABLE} {CHAIN} {{ {HOOK} ; }}"),
    ];
    let rules = node_ips.iter().copied().flat_map(rules);
    commands.extend(rules.map(|rule| format!("add rule inet {TABLE} {CHAIN} {rule}")));
    commands.join(" ; ")
}
