//! Where OVN-Kubernetes' gateway differs from the one that build mode hands to the simulator.
//!
//! In: a node at the handover. Out: additional br-ex flows, and the NAT rows of `disable-snat-multiple-gws`.
//! Invariant: no flow names a patch port other than the default network's, so other ports get `NORMAL` switching.
//! Not here: restoring flows and rows later (`player`, `north`).

use std::fmt::Write as _;

use anyhow::{Context, Result};

use crate::family::Family;
use crate::look::{gateway_router, router_rows, word};
use crate::node::ovs::{gateway_ports, nbctl};
use crate::state::{Lab, Node};
use crate::values::mac;

/// The flows to add to those of build mode, one per line.
pub(super) fn flows(lab: &Lab, node: &Node) -> Result<String> {
    let (uplink, patch) = gateway_ports(lab, &node.name)?;
    // Build mode sends multicast to the ports that it knows. OVN-Kubernetes floods it, so that other patch ports also
    // receive ARP and neighbor discovery.
    let multicast = format!("in_port={uplink},dl_dst=01:00:00:00:00:00/01:00:00:00:00:00");
    let mut flows = format!(
        "priority=0 actions=NORMAL
priority=6,{multicast} actions=NORMAL
priority=21,arp,{multicast} actions=NORMAL
priority=121,icmp6,{multicast},icmp_type=136 actions=NORMAL
"
    );
    if !lab.outward.is_local() {
        for ip in ["ip", "ipv6"] {
            writeln!(
                flows,
                "priority=110,{ip},in_port={uplink},nw_frag=yes actions=ct(table=0,zone=64004)"
            )?;
        }
    }
    if !lab.outward.disable_snat_multiple_gws {
        return Ok(flows);
    }
    let node_mac = mac(lab.address(node));
    for own in lab.pod(&node.name).context("no pod")?.addresses {
        let ip = match own.family() {
            Family::V4 => "ip",
            Family::V6 => "ipv6",
        };
        let ((source, destination), subnet) = (own.family().flow_words(), own.subnet);
        writeln!(
            flows,
            "priority=300,{ip},in_port={uplink},{destination}={subnet} actions=output:{patch}
priority=104,{ip},in_port={patch},dl_src={node_mac},{source}={subnet} actions=output:{uplink}"
        )?;
    }
    Ok(flows)
}

/// Replaces the gateway router's SNAT rows for the cluster subnets by rows for the node's pod.
pub(super) fn snat_per_pod(lab: &Lab, node: &Node) -> Result<()> {
    let rows = router_rows(lab, &node.name, &gateway_router(&node.name), "nat", "nat")?;
    let pod = lab.pod(&node.name).context("no pod")?;
    for range in &lab.values.default_network()?.ranges {
        let cluster = range.subnet.to_string();
        let row = rows.iter().find(|row| word(row, "logical_ip") == cluster);
        let row = row.with_context(|| format!("{}: no SNAT row for {cluster}", node.name))?;
        let own = pod.in_family(Family::of(range.subnet.addr()));
        let address = own.context("the pod lacks an IP family")?.address;
        let value = format!("logical_ip=\"{address}\"");
        nbctl(lab, &node.name)
            .args(["set", "nat", &word(row, "_uuid"), &value])
            .run()?;
    }
    Ok(())
}
