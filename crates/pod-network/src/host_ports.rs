//! The SNAT rules that `hostPort` needs in addition to the portmap plugin. No I/O.
//!
//! Connections that the host forwards to a pod's host port get the node's address as their source, for two reasons.
//! With the shared gateway, a reply to any other address would bypass the host's conntrack. And portmap would give
//! connections from local pods the management port's address, which NetworkPolicies always admit for kubelet probes.
//! The node's own connections do get that address, because Kubernetes always lets a node reach its pods.

use std::net::IpAddr;

use model::kernel::SERVICE_MARK;

/// The nftables table, in family `inet`.
pub const TABLE: &str = "noverlay-host-ports";
/// Its only chain.
pub const CHAIN: &str = "postrouting";
/// The chain runs before portmap's, which has priority 100.
pub const HOOK: &str = "type nat hook postrouting priority 99";

/// The chain's rules for one of the node's addresses.
#[must_use]
pub fn rules(node: IpAddr) -> [String; 2] {
    let (family, protocol) = if node.is_ipv4() {
        ("ip", "ipv4")
    } else {
        ("ip6", "ipv6")
    };
    // Marked connections are those to Services that keep the client's address.
    let rule = format!(
        "oifname \"ovn-k8s-mp0\" ct status dnat meta nfproto {protocol} meta mark != {SERVICE_MARK:#x}"
    );
    [
        format!("{rule} fib saddr type != local snat {family} to {node}"),
        format!("{rule} fib saddr type local masquerade"),
    ]
}
