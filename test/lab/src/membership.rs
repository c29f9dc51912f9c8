//! Nodes that join a running lab, and leave it.
//!
//! In: a running lab and a name. Out: the lab with one node more or less. Joining is
//! what happens to a node in `up`; leaving is an admin who deletes the Node object and
//! switches the machine off.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

use crate::run::now;
use crate::state::{Lab, Node, check_name};
use crate::up::{Steps, attach};
use crate::values::Values;
use crate::{daemons, down, node, objects, ovn_kubernetes, services, unmanaged};

/// How long a new node gets until it reaches all pods, and how much more for each node that has to take it up: all of
/// them reload FRR at once on this one machine.
const WAIT: Duration = Duration::from_secs(60);
const WAIT_A_NODE: Duration = Duration::from_secs(4);

/// Adds a node and waits until its pod and all others reach each other, for as long as is wanted or usual; gives the
/// seconds from the Node object on.
pub(crate) fn add(
    lab: &mut Lab,
    name: &str,
    patience: Option<Duration>,
    steps: Steps,
) -> Result<f64> {
    add_to_rack(lab, (name, None), patience, steps)
}

/// As [`add`], in a chosen rack.
pub(crate) fn add_to_rack(
    lab: &mut Lab,
    (name, rack): (&str, Option<u32>),
    patience: Option<Duration>,
    steps: Steps,
) -> Result<f64> {
    let (node, registered) = start_in_rack(lab, name, rack, steps)?;
    let nodes = u32::try_from(lab.nodes.len())?;
    let patience = patience.unwrap_or(WAIT + WAIT_A_NODE * nodes);
    attach(lab, &[node], patience, steps)?;
    services::of_default_network(lab)?;
    Ok(registered.elapsed().as_secs_f64())
}

/// Starts a node and its daemons, without a pod; returns it with the time at which its Node object was created.
pub(crate) fn start(lab: &mut Lab, name: &str, steps: Steps) -> Result<(Node, Instant)> {
    start_in_rack(lab, name, None, steps)
}

fn start_in_rack(
    lab: &mut Lab,
    name: &str,
    rack: Option<u32>,
    steps: Steps,
) -> Result<(Node, Instant)> {
    check_name("node", name, 12)?;
    let layout = lab.values.layout;
    if let Some(rack) = rack.filter(|rack| !(1..=layout.count()).contains(rack)) {
        bail!("--rack {rack}: the lab has {} racks", layout.count());
    }
    if layout.leaves().iter().any(|leaf| leaf.name == name) {
        bail!("node name {name:?} is used by a router");
    }
    if lab.nodes.iter().any(|node| node.name == name) {
        bail!("node {name} already exists");
    }
    let elsewhere =
        (1..Values::OUTSIDE).filter(|index| rack.is_some() && layout.rack_of(*index) != rack);
    let used: Vec<u32> = lab
        .nodes
        .iter()
        .map(|node| node.index)
        .chain(elsewhere)
        .collect();
    let index = Values::free_index(&used).context("the underlay has no free address")?;
    let node = Node {
        name: name.to_owned(),
        index,
    };
    lab.nodes.push(node.clone());
    lab.save()?;
    if lab.outward.overlay.is_some() {
        let registered = now();
        crate::cni_overlay::join(lab, &node)?;
        return Ok((node, registered));
    }
    node::up(lab, &node)?;
    steps.say(
        "node-started",
        &format!("{name}: started OVS, OVN and FRR at {}", lab.address(&node)),
    );
    let registered = now();
    objects::create_nodes(lab, std::slice::from_ref(&node))?;
    unmanaged::apply(lab)?;
    if lab.ovn_kubernetes.is_some() {
        ovn_kubernetes::start_node(lab, &node)?;
    }
    daemons::start_agents(lab, &node)?;
    if lab.outward.kubelets {
        crate::kubelets::join(lab, &node)?;
    }
    Ok((node, registered))
}

/// Deletes the Node object and switches the node off.
pub(crate) fn remove(lab: &mut Lab, name: &str, steps: Steps) -> Result<()> {
    let node = lab.node(name)?.clone();
    objects::delete_node(lab, name)?;
    if lab.ovn_kubernetes.is_some() || lab.outward.pod_network {
        ovn_kubernetes::cni::forget(lab, name)?;
    }
    if lab.peers_with_leaves() {
        // The leaves would keep its routes for a graceful restart. Its FRR may be down already.
        let shutdown = node::frr::vtysh(lab, name, &["configure", "router bgp", "bgp shutdown"]);
        drop(shutdown.words("-d bgpd").run());
    }
    down::node(lab, &node)?;
    // Goes with the namespace, but later than the name does.
    let underlay = lab.namespace("underlay");
    for port in crate::racks::wiring::ports(lab, &node) {
        drop(
            crate::run::tool("ip")
                .args(["-n", &underlay, "link", "del", &port])
                .output(),
        );
    }
    lab.nodes.retain(|other| other.name != name);
    lab.save()?;
    unmanaged::apply(lab)?;
    services::of_default_network(lab)?;
    steps.say(
        "node-removed",
        &format!("{name}: removed the Node object, daemons and namespaces"),
    );
    Ok(())
}
