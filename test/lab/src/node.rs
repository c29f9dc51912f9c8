//! One node: its namespace, its link to the underlay, OVS, OVN and FRR.
//!
//! In: a [`Node`]. Out: everything a node's admin sets up before
//! the product comes: bridges without flows, databases without rows, FRR without
//! configuration. What the product makes (flows of br-ex, Northbound rows, the
//! management port, rules, routes, frr.conf) is deliberately not here.

pub(crate) mod frr;
pub(crate) mod link;
pub(crate) mod ovs;
pub(crate) mod pki;

use anyhow::{Context, Result};

use crate::racks::wiring;
use crate::state::{Lab, Node};

/// Sets up one node.
pub(crate) fn up(lab: &Lab, node: &Node) -> Result<()> {
    std::fs::create_dir_all(lab.ovs_dir(&node.name))?;
    let is_dual_homed = lab.values.layout.dual_homed;
    let connected = if is_dual_homed {
        wiring::connect_dual_homed(lab, node).and_then(|()| link::prepare_host(lab, node))
    } else {
        link::up(lab, node)
    };
    connected.with_context(|| format!("namespace and link of {}", node.name))?;
    ovs::up_switch(lab, node).with_context(|| format!("Open vSwitch of {}", node.name))?;
    link::address(lab, node).with_context(|| format!("address of {}", node.name))?;
    link::no_internal_port_offload(lab, &node.name)?;
    frr::up(lab, node).with_context(|| format!("FRR of {}", node.name))?;
    if is_dual_homed {
        wiring::allow_multipath(lab, node)?;
    }
    ovs::up_ovn(lab, node).with_context(|| format!("OVN of {}", node.name))
}
