//! User-defined networks with `transport: NoOverlay`, as OVN-Kubernetes builds them while its route advertisements are off.
//!
//! In: such a network as build mode made it, without a BGP fabric. Out: the simulator's form of it, and checks with packets.
//! Invariant: the simulator gives it no route to other nodes, so only adopt mode can connect its pods.
//! Not here: networks over Geneve (`users`).

use anyhow::{Context, Result, ensure};
use ipnet::IpNet;

use super::{carried_by, cluster_router, left, takes_direct_path};
use crate::apiserver::kubectl;
use crate::beside::wait;
use crate::look::{members, router_rows, rows, word};
use crate::networks::{self, UserNetwork, Way};
use crate::node::link::BRIDGE;
use crate::node::ovs::{br_ex, nbctl};
use crate::proof::Capture;
use crate::run::{each, tool};
use crate::state::{Lab, Node};

/// The lab's networks that have no tunnel.
pub(crate) fn all(lab: &Lab) -> Vec<&UserNetwork> {
    let all = lab.networks.iter();
    all.filter(|network| network.way == Way::Routed).collect()
}

/// Removes what build mode adds because it assumes that such a network is advertised. The MTU, the missing transit switch, the
/// gateway router's route to the node's subnet and the SNAT exemptions are already those of OVN-Kubernetes.
pub(crate) fn hand_over(lab: &Lab, node: &Node) -> Result<()> {
    for network in lab.networks.iter().filter(|network| !network.has_tunnels()) {
        let run = |words: String| nbctl(lab, &node.name).words(&words).run().map(drop);
        let name = network.network();
        let (switch, gateway) = (
            format!("{name}_{}", node.name),
            format!("GR_{name}_{}", node.name),
        );
        let isolation = "external_ids:k8s.ovn.org/owner-type=AdvertisedNetwork";
        for acl in rows(lab, &node.name, "acl", &[isolation])? {
            let uuid = word(&acl, "_uuid");
            run(format!("remove logical_switch {switch} acls {uuid}"))?;
        }
        let table = "logical_router_static_route";
        for route in router_rows(lab, &node.name, &gateway, "static_routes", table)? {
            if word(&route, "nexthop") == "discard" {
                let uuid = word(&route, "_uuid");
                run(format!(
                    "remove logical_router {gateway} static_routes {uuid}"
                ))?;
            }
        }
        for router in [gateway, cluster_router(network)] {
            translate_all_destinations(lab, node, &router)?;
        }
        remove_flows(lab, node, network)?;
    }
    Ok(())
}

/// Leaves one SNAT row for each source, which is not limited to some destinations.
fn translate_all_destinations(lab: &Lab, node: &Node, router: &str) -> Result<()> {
    let mut sources = Vec::new();
    for row in router_rows(lab, &node.name, router, "nat", "nat")? {
        let (uuid, source) = (word(&row, "_uuid"), word(&row, "logical_ip"));
        let words = if sources.contains(&source) {
            format!("remove logical_router {router} nat {uuid}")
        } else if !members(&row, "allowed_ext_ips").is_empty() {
            format!("clear nat {uuid} allowed_ext_ips")
        } else if !word(&row, "match").is_empty() {
            format!("set nat {uuid} match=\"\"")
        } else {
            String::new()
        };
        sources.push(source);
        if !words.is_empty() {
            nbctl(lab, &node.name).words(&words).run()?;
        }
    }
    Ok(())
}

/// Removes the bridge's flows for the network's pod addresses.
fn remove_flows(lab: &Lab, node: &Node, network: &UserNetwork) -> Result<()> {
    let flows = br_ex(lab, &node.name, "dump-flows").args(["--no-stats"]);
    let flows = flows.run()?;
    let is_of_pods = |word: &str| {
        let mut ranges = network.ranges.iter();
        (word.parse::<IpNet>()).is_ok_and(|to| ranges.any(|range| range.subnet.contains(&to)))
    };
    let kept = flows
        .lines()
        .filter(|flow| !flow.split([' ', ',', '=']).any(is_of_pods));
    let kept: Vec<&str> = kept.collect();
    let replace = br_ex(lab, &node.name, "replace-flows").args(["-"]);
    replace.input(kept.join("\n") + "\n").run().map(drop)
}

/// Sends packets of the link's MTU between the pods, checks that nothing leaks, and deletes the networks. They would not survive
/// the other events, which rely on a tunnel.
pub(crate) fn check_and_delete(lab: &Lab) -> Result<()> {
    for network in all(lab) {
        takes_direct_path(lab, network)?;
        carried_by(lab, network, true, Some(lab.outward.underlay_mtu))?;
        nothing_leaks(lab, network)?;
        let object = format!("clusteruserdefinednetwork {}", network.name);
        let patch = r#"--type=merge -p {"metadata":{"finalizers":null}}"#;
        for words in [
            format!("patch {object} {patch}"),
            format!("delete {object}"),
        ] {
            kubectl(lab).words(&words).run()?;
        }
    }
    wait("state of the deleted networks remains", || {
        let left = each(&lab.nodes, |node| left(lab, node));
        let left = left.into_iter().collect::<Result<Vec<_>>>()?;
        Ok(left.iter().all(Vec::is_empty))
    })
}

/// A packet for a subnet that no node has must not reach the underlay.
fn nothing_leaks(lab: &Lab, network: &UserNetwork) -> Result<()> {
    let pods = networks::attached(lab, network);
    let (node, _) = pods.first().context("the network has no pod")?;
    for range in &network.ranges {
        // Nodes get their subnets from the start of the range.
        let unused = range.subnet.broadcast();
        let filter = format!("dst host {unused}");
        let capture = Capture::start(&lab.namespace("underlay"), BRIDGE, &[], &filter)?;
        let ping = tool("ping").words(&format!("-c 3 -i 0.3 -W 2 {unused}"));
        let ping = ping.inside(&network.namespace(lab, &node.name)).run();
        let seen = capture.stop()?;
        ensure!(
            ping.is_err() && seen.trim().is_empty(),
            "network {}: packets for {unused}, which has no route, left the node: {seen}",
            network.name
        );
    }
    Ok(())
}
