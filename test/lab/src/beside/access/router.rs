//! The outside host as a BGP router that networks are advertised to.
//!
//! In: a lab. Out: FRR there, the FRRConfiguration of the nodes' sessions with it, a RouteAdvertisements, and what its kernel has learned.

use anyhow::Result;
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use super::Form;
use crate::apiserver::set_objects;
use crate::beside::wait;
use crate::networks::Members;
use crate::node::{frr, link};
use crate::process;
use crate::run::tool;
use crate::state::{Lab, Node};

/// Name of the host, of both objects, and what selects the one by the other.
const NAME: &str = "outside";

/// Networks of users are led with unmanaged routing here: nodes learn each other's subnets from this router alone, and without them pods
/// stay in the tunnels.
fn reflects(lab: &Lab) -> bool {
    !lab.networks.is_empty()
}

pub(super) fn start(lab: &Lab, all: &[Members]) -> Result<()> {
    if process::record(lab, NAME, "bgpd").is_err() {
        let name = NAME.to_owned();
        frr::up(lab, &Node { name, index: 100 })?;
    }
    let asn = lab.values.as_number;
    let mut config =
        format!("router bgp {asn}\n bgp router-id 192.0.2.100\n no bgp default ipv4-unicast\n");
    for (underlay, family) in lab.values.underlays.iter().zip(lab.values.families()) {
        let afi = family.afi();
        config.push_str(&format!(
            " neighbor of-{afi} peer-group\n neighbor of-{afi} remote-as {asn}\n bgp listen range {underlay} peer-group of-{afi}\n \
             address-family {afi} unicast\n  neighbor of-{afi} activate\n"
        ));
        if reflects(lab) {
            config.push_str(&format!("  neighbor of-{afi} route-reflector-client\n"));
        }
        config.push_str(" exit-address-family\n");
    }
    let file = lab.frr_dir(NAME).join("router.conf");
    std::fs::write(&file, config)?;
    frr::load(lab, NAME, &file)?;
    static_routes(lab, all, "replace")?;
    set_objects(lab, &[sessions(lab)], true)?;
    advertise(lab, Form::Tunnels)
}

pub(super) fn stop(lab: &Lab, all: &[Members]) -> Result<()> {
    set_objects(
        lab,
        &[advertisement(lab, Form::Tunnels), sessions(lab)],
        false,
    )?;
    for daemon in frr::DAEMONS {
        let record = process::record(lab, NAME, daemon)?;
        process::stop(lab, NAME, daemon, Signal::SIGTERM)?;
        process::forget(lab, &record);
    }
    static_routes(lab, all, "del")
}

/// Routes to all pods for when BGP has none. zebra reads the metric's upper byte as administrative distance, here 255.
fn static_routes(lab: &Lab, all: &[Members], verb: &str) -> Result<()> {
    let mut lines = Vec::new();
    for (node, pod, _) in all.iter().flat_map(|network| &network.pods) {
        for own in &pod.addresses {
            let via = lab.values.address_of(node.index, own.family())?;
            lines.push(format!(
                "route {verb} {} via {via} metric 4278198272",
                own.subnet
            ));
        }
    }
    link::batch(&lab.namespace(NAME), &lines.join("\n"))?;
    // The API server's host is not a node either.
    link::batch(&lab.namespace("underlay"), &lines.join("\n"))
}

fn sessions(lab: &Lab) -> Value {
    let asn = lab.values.as_number;
    let mode = if reflects(lab) { "all" } else { "filtered" };
    let neighbor = |address| json!({"address": address, "asn": asn, "disableMP": true, "connectTime": "2s", "toReceive": {"allowed": {"mode": mode}}});
    let neighbors: Vec<Value> = lab
        .values
        .outside_addresses()
        .into_iter()
        .map(neighbor)
        .collect();
    json!({
        "apiVersion": "frrk8s.metallb.io/v1beta1", "kind": "FRRConfiguration",
        "metadata": {"name": NAME, "namespace": "frr-k8s-system", "labels": {"routing": NAME}},
        "spec": {"bgp": {"routers": [{"asn": asn, "neighbors": neighbors}]}},
    })
}

/// Writes the RouteAdvertisements, with the annotation where an overlay is to be advertised.
pub(super) fn advertise(lab: &Lab, form: Form) -> Result<()> {
    set_objects(lab, &[advertisement(lab, form)], true)
}

fn advertisement(lab: &Lab, form: Form) -> Value {
    let networks = if lab.networks.is_empty() {
        json!({"networkSelectionType": "DefaultNetwork"})
    } else {
        json!({"networkSelectionType": "ClusterUserDefinedNetworks", "clusterUserDefinedNetworkSelector": {"networkSelector": {}}})
    };
    let annotations = if form.is_advertised() {
        json!({"noverlay.io/outbound-snat": form.snat_word()})
    } else {
        json!({})
    };
    json!({
        "apiVersion": "k8s.ovn.org/v1", "kind": "RouteAdvertisements",
        "metadata": {"name": NAME, "annotations": annotations},
        "spec": {"advertisements": ["PodNetwork", "EgressIP"], "networkSelectors": [networks], "nodeSelector": {},
            "frrConfigurationSelector": {"matchLabels": {"routing": NAME}}},
    })
}

/// Waits until it has learned all nodes' subnets of a network, or has none.
pub(super) fn has_pods(lab: &Lab, network: &Members, learned: bool) -> Result<()> {
    let all = network.pods.iter().flat_map(|(_, pod, _)| &pod.addresses);
    let subnets: Vec<String> = all.map(|own| own.subnet.to_string()).collect();
    has(lab, &subnets, learned)
}

/// The same of these destinations, as `ip route` shows them.
pub(super) fn has(lab: &Lab, destinations: &[String], learned: bool) -> Result<()> {
    let what = if learned { "lacks" } else { "still has" };
    wait(
        &format!("the external host {what} BGP routes to {destinations:?}"),
        || {
            let show = tool("ip").words("route show table all proto bgp");
            let routes = show.inside(&lab.namespace(NAME)).run()?;
            let has = |to: &String| {
                routes
                    .lines()
                    .any(|line| line.starts_with(&format!("{to} ")))
            };
            Ok(destinations.iter().all(|to| has(to) == learned))
        },
    )
}
