//! Lines 6 and 8 beside OVN-Kubernetes, where a subnet without a route goes by the tunnels.
//!
//! In: a lab whose pods are led past the tunnels. Out: how long the others' Address_Sets took to follow, and by which way pings went.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Map, Value, json};

use super::capture::{Capture, GENEVE, is_geneve};
use super::withdraw::while_withdrawn;
use super::{Failure, Layer, Verdict};
use crate::apiserver::{get, kubectl};
use crate::beside::{steered, unsteered, wait};
use crate::look::{kernel_routes, sessions};
use crate::node::link::BRIDGE;
use crate::node::ovs::wait_for_datapath;
use crate::run::{each, now, tool, until};
use crate::state::{Lab, Node, Pod, PodAddress};
use crate::up::Steps;
use crate::values::Values;
use crate::{membership, objects, unmanaged};

/// Echo requests that each pod sends.
const COUNT: usize = 3;

/// How long a withdrawn subnet may stay in a set, on a busy machine too; the line tells how long it did.
const LIMIT: Duration = Duration::from_secs(10);

/// Line 6. The imitation builds no node: there the last one's Node object goes, and comes again.
pub(super) fn join_and_leave(lab: &mut Lab) -> Result<Verdict> {
    if lab.ovn_kubernetes.is_none() {
        return leave_and_join(lab);
    }
    let used: Vec<u32> = lab.nodes.iter().map(|node| node.index).collect();
    let index = Values::free_index(&used).context("the underlay has no free address")?;
    let (name, steps) = (lab.values.node_name(index), Steps::begin());
    let node = Node { name, index };
    let joined = membership::add(lab, &node.name, None, steps).and_then(|_| joined(lab, &node));
    let pod = lab.pod(&node.name);
    membership::remove(lab, &node.name, steps)?;
    let joined = joined?;
    let left = forgotten(lab, &node, &pod.context("no pod on the new node")?)?;
    Ok(joined.map(|joined| format!("{joined}; {left}")))
}

fn leave_and_join(lab: &Lab) -> Result<Verdict> {
    let mut without = lab.clone();
    let node = without.nodes.pop().context("the lab has no node")?;
    let pod = lab.pod(&node.name).context("the last node has no pod")?;
    let object = get(lab, &format!("/api/v1/nodes/{}", node.name))?;
    let all = object
        .pointer("/metadata/annotations")
        .and_then(Value::as_object);
    let mut theirs: Map<String, Value> = all.cloned().unwrap_or_default();
    theirs.retain(|key, _| key.starts_with("k8s.ovn.org/"));
    objects::delete_node(lab, &node.name)?;
    let left = unmanaged::apply(&without).and_then(|()| forgotten(&without, &node, &pod));
    objects::create_nodes(lab, std::slice::from_ref(&node))?;
    let patch = json!({"metadata": {"annotations": theirs}}).to_string();
    let annotate = kubectl(lab).words("patch node --type=merge --field-manager=ovnkube");
    annotate.args([&node.name, "--patch", &patch]).run()?;
    unmanaged::apply(lab)?;
    let (left, name) = (left?, &node.name);
    let remark = |joined| {
        format!(
            "Node {name} deleted and re-created, because the simulator cannot add nodes: {left}; {joined}"
        )
    };
    Ok(joined(lab, &node)?.map(remark))
}

/// Waits until all nodes lead to all others, and sees packets for this one's pod on the wire.
fn joined(lab: &Lab, node: &Node) -> Result<Verdict> {
    let start = now();
    if wait("", || Ok(unsteered(lab)?.is_empty())).is_err() {
        let expected = "every node has all remote subnets in its steering address sets";
        return Ok(Err(Failure::new(
            Layer::Ovn,
            expected,
            unsteered(lab)?.join("; "),
        )));
    }
    let seconds = start.elapsed().as_secs_f64();
    for own in &lab.pod(&node.name).context("no pod")?.addresses {
        if let Some(failure) = carried(lab, node, own, false)? {
            return Ok(Err(failure));
        }
    }
    Ok(Ok(format!(
        "reachable over the underlay after {seconds:.1} s"
    )))
}

/// Waits until no node of the lab has anything of this one.
fn forgotten(lab: &Lab, gone: &Node, pod: &Pod) -> Result<String> {
    let start = now();
    let subnets: Vec<String> = pod
        .addresses
        .iter()
        .map(|own| own.subnet.to_string())
        .collect();
    for node in &lab.nodes {
        wait(
            &format!(
                "{} still has a subnet, route or BGP neighbor for {}",
                node.name, gone.name
            ),
            || {
                let routes = kernel_routes(lab, &node.name)?;
                let routes = routes.iter().map(|(to, _)| to.to_string());
                let mut all = routes.chain(steered(lab, &node.name)?);
                let neighbors = sessions(lab, &node.name)?;
                let is_neighbor = lab
                    .addresses(gone)
                    .iter()
                    .any(|ip| neighbors.contains_key(&ip.to_string()));
                Ok(!is_neighbor && !all.any(|subnet| subnets.contains(&subnet)))
            },
        )?;
    }
    Ok(format!(
        "removed from all nodes after {:.1} s",
        start.elapsed().as_secs_f64()
    ))
}

/// Line 8, of one subnet.
pub(super) fn withdraw(lab: &Lab, node: &Node, pod: &PodAddress) -> Result<Verdict> {
    let subnet = pod.subnet.to_string();
    ensure!(
        unsteered(lab)?.is_empty(),
        "the lab is not in no-overlay mode before the check"
    );
    let withdrawn = while_withdrawn(lab, node, pod, || {
        let start = now();
        let dropped = each(&lab.nodes, |other| {
            until(LIMIT, Duration::from_millis(100), || {
                (!steered(lab, &other.name).ok()?.contains(&subnet)).then_some(())
            })
        });
        let seconds = start.elapsed().as_secs_f64();
        if dropped.contains(&None) {
            let expected = format!(
                "{subnet} leaves all steering address sets within {} s",
                LIMIT.as_secs()
            );
            return Ok(Err(Failure::new(
                Layer::Ovn,
                expected,
                "at least one set still contains it",
            )));
        }
        Ok(carried(lab, node, pod, true)?.map_or(Ok(seconds), Err))
    })?;
    let back = joined(lab, node)?;
    Ok(withdrawn.and_then(|seconds| {
        Ok(format!("left all address sets after {seconds:.2} s, {COUNT} pings from each other pod used Geneve; {}", back?))
    }))
}

/// What is wrong with how all other pods' pings come to a pod.
fn carried(lab: &Lab, node: &Node, pod: &PodAddress, by_tunnel: bool) -> Result<Option<Failure>> {
    let others: Vec<&Node> = lab.nodes.iter().filter(|other| *other != node).collect();
    for other in &others {
        wait_for_datapath(lab, &other.name)?;
    }
    let filter = format!("icmp or icmp6 or udp port {GENEVE}");
    let capture = Capture::start(&lab.namespace("underlay"), BRIDGE, &[], &filter)?;
    let answered = each(&others, |other| {
        // With a deadline ping goes on until it has so many answers: the first packet of a tunnel waits for no neighbor.
        let ping = tool("ping").words(&format!("-n -c {COUNT} -i 0.2 -w 10 {}", pod.address));
        ping.inside(&lab.pod_namespace(&other.name)).run().is_ok()
    });
    let (said, to) = (capture.stop()?, format!("> {}: ICMP", pod.address));
    let requests = said
        .lines()
        .filter(|line| line.contains(&to) && line.contains("echo request"));
    let (right, wrong): (Vec<&str>, Vec<&str>) =
        requests.partition(|line| is_geneve(line) == by_tunnel);
    let holds =
        !answered.contains(&false) && wrong.is_empty() && right.len() >= COUNT * others.len();
    Ok((!holds).then(|| {
        let way = if by_tunnel {
            "over Geneve"
        } else {
            "unencapsulated"
        };
        let expected = format!("pings to {} are answered and travel {way}", pod.address);
        let seen = format!(
            "answered: {answered:?}; {} took the expected path, {} did not:\n{said}",
            right.len(),
            wrong.len()
        );
        Failure::new(Layer::Packets, expected, seen)
    }))
}
