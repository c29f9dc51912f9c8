//! Faults that break a path between pods while BGP sessions and routes stay up.
//!
//! In: the affected node and one of its peers. Out: nftables rules or routes in the lab's namespaces, and their removal.
//! Invariant: Geneve between the nodes keeps working. Not here: what noverlay must do about a fault (`paths`).

use anyhow::{Context, Result};

use crate::node::link::{batch, underlay_port};
use crate::run::tool;
use crate::state::{Lab, Node};
use crate::values::mac;

/// The name of the nftables table that holds a fault's rules.
const TABLE: &str = "fault";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The node's switch port drops packets from pod addresses.
    PodSources,
    /// The same, but only packets above 1,000 bytes.
    LargePackets,
    /// The node's switch port accepts only the node's own MAC address.
    UnknownMacs,
    /// The node has a static route for the peer's subnet, to a host that does not forward.
    StaticRoute,
    /// The same for the lower half of that subnet, so that the BGP route stays installed.
    MoreSpecificRoute,
    /// A rule in a third party's forward chain drops everything.
    ForwardChain,
}

impl Fault {
    /// Causes the fault on `node`, or repairs it.
    pub(crate) fn set(self, lab: &Lab, node: &Node, peer: &Node, is_active: bool) -> Result<()> {
        let filter_port = |rules: &str| {
            let hook = format!("ingress device \"{}\"", underlay_port(node));
            filter(
                &lab.namespace("underlay"),
                "netdev",
                &hook,
                is_active.then_some(rules),
            )
        };
        match self {
            Self::PodSources => filter_port(&from_pods(lab, "drop")?),
            Self::LargePackets => filter_port(&from_pods(lab, "meta length > 1000 drop")?),
            Self::UnknownMacs => {
                filter_port(&format!("ether saddr != {} drop", mac(lab.address(node))))
            }
            Self::StaticRoute => routes(lab, node, peer, 0, is_active),
            Self::MoreSpecificRoute => routes(lab, node, peer, 1, is_active),
            Self::ForwardChain => filter(
                &lab.namespace(&node.name),
                "inet",
                "forward",
                is_active.then_some("drop"),
            ),
        }
    }
}

/// One rule for each cluster subnet, which applies `action` to packets from it.
fn from_pods(lab: &Lab, action: &str) -> Result<String> {
    let ranges = lab.values.default_network()?.ranges.iter();
    let rules = ranges.map(|range| {
        let ip = if range.subnet.addr().is_ipv4() {
            "ip"
        } else {
            "ip6"
        };
        format!("{ip} saddr {} {action}", range.subnet)
    });
    Ok(rules.collect::<Vec<_>>().join("\n"))
}

/// Creates the table with one base chain and these rules, or deletes it.
pub(crate) fn filter(namespace: &str, family: &str, hook: &str, rules: Option<&str>) -> Result<()> {
    let script = match rules {
        Some(rules) => format!(
            "table {family} {TABLE} {{\nchain faulty {{\ntype filter hook {hook} priority 0\n{rules}\n}}\n}}\n"
        ),
        None => format!("delete table {family} {TABLE}\n"),
    };
    let nft = tool("nft").words("-f -").input(script);
    nft.inside(namespace).run().map(drop)
}

/// Adds or deletes routes to the external host for the peer's subnets, made longer by `extra_bits`.
fn routes(lab: &Lab, node: &Node, peer: &Node, extra_bits: u8, exist: bool) -> Result<()> {
    let verb = if exist { "add" } else { "del" };
    for own in lab
        .pod(&peer.name)
        .context("the peer has no pod")?
        .addresses
    {
        let (network, length) = (own.subnet.network(), own.subnet.prefix_len() + extra_bits);
        let via = lab.values.outside_address(own.family())?;
        let route = format!("route {verb} {network}/{length} via {via} metric 5");
        batch(&lab.namespace(&node.name), &route)?;
    }
    Ok(())
}
