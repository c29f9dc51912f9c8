//! Connects nodes and leaves to the underlay's bridge.
//!
//! A port's device group is its segment, and a filter keeps the segments apart. Not every kernel has VLANs.

use anyhow::Result;

use super::layout::Leaf;
use crate::netns;
use crate::node::frr::vtysh;
use crate::node::link::{BRIDGE, batch, no_offload, underlay_port};
use crate::run::tool;
use crate::state::{Lab, Node};
use crate::values::Values;

pub(super) const CORE: u32 = 0;
/// What node-setup sets on a dual-homed node.
pub(super) const MULTIPATH: &str = "net.ipv4.fib_multipath_hash_policy=1 net.ipv6.fib_multipath_hash_policy=1 \
    net.ipv4.conf.all.ignore_routes_with_linkdown=1 net.ipv6.conf.all.ignore_routes_with_linkdown=1";

pub(super) fn nft(lab: &Lab, host: &str, commands: &str) -> Result<String> {
    tool("nft")
        .args([commands])
        .inside(&lab.namespace(host))
        .run()
}

pub(super) fn sysctl(lab: &Lab, host: &str, settings: &str) -> Result<()> {
    let command = tool("sysctl").args(["-qw"]).words(settings);
    command.inside(&lab.namespace(host)).run().map(drop)
}

pub(super) fn separate_segments(lab: &Lab) -> Result<()> {
    let table = "table bridge racks {
        set segments { typeof iifgroup . oifgroup; }
        chain forward { type filter hook forward priority 0; policy drop; iifgroup . oifgroup @segments accept; }
    }";
    nft(lab, "underlay", table).map(drop)
}

/// Gives a host a device that leads to a new port in a segment.
pub(super) fn plug(
    lab: &Lab,
    (host, device): (&str, &str),
    port: &str,
    segment: u32,
) -> Result<()> {
    let (namespace, underlay) = (lab.namespace(host), lab.namespace("underlay"));
    let mtu = lab.outward.underlay_mtu;
    nft(
        lab,
        "underlay",
        &format!("add element bridge racks segments {{ {segment} . {segment} }}"),
    )?;
    batch(
        &underlay,
        &format!(
            "link add {port} mtu {mtu} type veth peer name {device} netns {namespace} mtu {mtu}
             link set {port} addrgenmode none
             link set {port} group {segment} master {BRIDGE} up"
        ),
    )?;
    no_offload(&namespace, device)?;
    no_offload(&underlay, port)?;
    batch(&namespace, &format!("link set {device} up"))
}

/// The underlay's ports for the node's end and the leaf's end of a link.
pub(super) fn link_ports(node: &Node, leaf: &Leaf) -> [String; 2] {
    let suffix = if leaf.side == 0 { "" } else { "b" };
    [
        underlay_port(node) + suffix,
        format!("swp{}{suffix}", node.index),
    ]
}

fn management_port(node: &Node) -> String {
    format!("mgmt{}", node.index)
}

/// The underlay's ports that lead to a node. Its leaves keep theirs: zebra 10.3 crashes if the device of an unnumbered session is deleted.
pub(crate) fn ports(lab: &Lab, node: &Node) -> Vec<String> {
    if !lab.values.layout.dual_homed {
        return vec![underlay_port(node)];
    }
    let leaves = lab.values.layout.leaves_of(node.index);
    let links = leaves
        .iter()
        .map(|leaf| link_ports(node, leaf))
        .map(|[near, _]| near);
    links.chain([management_port(node)]).collect()
}

/// Creates a dual-homed node's namespace, addresses and links, and configures its leaves.
pub(crate) fn connect_dual_homed(lab: &Lab, node: &Node) -> Result<()> {
    let namespace = lab.namespace(&node.name);
    // Unnumbered BGP needs link-local IPv6 addresses.
    netns::add(&namespace, true)?;
    for leaf in lab.values.layout.leaves_of(node.index) {
        let [near, far] = link_ports(node, &leaf);
        let segment = 1000 + 2 * node.index + leaf.side;
        plug(
            lab,
            (&node.name, &format!("eth{}", leaf.side)),
            &near,
            segment,
        )?;
        if batch(&lab.namespace(&leaf.name), &format!("link show {far}")).is_err() {
            plug(lab, (&leaf.name, &far), &far, segment)?;
        }
        let neighbor = format!("neighbor {far} interface peer-group NODES");
        vtysh(lab, &leaf.name, &["configure", "router bgp", &neighbor])
            .words("-d bgpd")
            .run()?;
    }
    plug(lab, (&node.name, "mgmt0"), &management_port(node), CORE)?;
    let mut lines = Vec::new();
    for own in lab.addresses(node) {
        lines.push(format!("address add {own} dev lo"));
    }
    let management = lab.values.core_addresses(node.index);
    for (own, api) in management.iter().zip(lab.values.addresses(Values::API)) {
        lines.push(format!("address add {own} dev mgmt0"));
        lines.push(format!("route add {api} dev mgmt0"));
    }
    batch(&namespace, &lines.join("\n"))
}

/// Configures a dual-homed node's kernel and zebra as the overlay `cni-routed` does.
pub(crate) fn allow_multipath(lab: &Lab, node: &Node) -> Result<()> {
    let filters =
        ["all", "eth0", "eth1"].map(|device| format!("net.ipv4.conf.{device}.rp_filter=0"));
    sysctl(
        lab,
        &node.name,
        &format!("{MULTIPATH} {}", filters.join(" ")),
    )?;
    let commands = ["configure", "no zebra nexthop kernel enable"];
    vtysh(lab, &node.name, &commands)
        .words("-d zebra")
        .run()
        .map(drop)
}
