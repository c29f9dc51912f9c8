//! What OVN-Kubernetes and the node-agents are expected to write in adopt mode. The cluster-manager waits for both.
//! In: objects. Out: the objects with those writes, and the assumptions that were needed.
//! Invariant: an existing NetworkAttachmentDefinition is never rewritten.
//! Not here: whether a node can really switch, which only its node-agent knows.

use std::collections::{BTreeMap, BTreeSet};

use model::NetworkName;
use model::intent::TargetVrf;
use model::network::Topology;
use model::node::annotation::{UNDERLAY_READY, UNINSTALL};
use model::user_network::UserTransport;
use plan_cluster::{RA_KEY, World};
use serde_json::Value;

use crate::kind::{CUDN, NODE, RA};
use crate::objects::{Objects, set};
use crate::passes::{self, Plans};

const SUBNETS: &str =
    "OVN-Kubernetes allocates the missing node subnets; it may choose others than those shown";
const ATTACHMENTS: &str = "OVN-Kubernetes creates the missing NetworkAttachmentDefinitions";
const AGENTS: &str = "the node-agents finish switching and update the annotation noverlay.io/underlay-ready; advertisements change only after that";

pub(crate) type Assumptions = BTreeSet<&'static str>;

/// Allocates what is missing, and removes what belongs to deleted networks.
pub(crate) fn ovn_kubernetes(
    world: &World,
    plans: &Plans,
    objects: &mut Objects,
    assumptions: &mut Assumptions,
) -> Result<(), String> {
    passes::allocations(plans, objects);
    for (name, allocation) in &plans.networks.allocations {
        let had = world.nodes.get(name).and_then(|node| node.subnets.known());
        let mut networks = allocation.subnets.iter().flat_map(|all| all.keys());
        if networks.any(|network| had.is_none_or(|had| !had.contains_key(network))) {
            assumptions.insert(SUBNETS);
        }
    }
    let mut plan = plans.attachments.clone();
    plan.desired
        .retain(|key, _| !world.attachments.contains_key(key));
    for wanted in plan.desired.values_mut() {
        // It would mean that OVN-Kubernetes advertises the network itself.
        wanted.annotations.remove(RA_KEY);
        assumptions.insert(ATTACHMENTS);
    }
    passes::attached(&plan, objects)
}

/// Why a node accepts a network's packets from the underlay.
#[derive(PartialEq, Eq)]
enum Request {
    Switched,
    WithoutTunnel,
    AdvertisedOverlay,
}

fn requests(world: &World, plans: &Plans, objects: &Objects) -> BTreeMap<NetworkName, Request> {
    let annotated: Vec<_> = objects
        .all(RA)
        .filter_map(api::read_overlay_advertisement)
        .collect();
    let in_effect = world.led();
    let overlay = |name: &NetworkName, labels: Option<&model::selector::Labels>| {
        let is_advertised = annotated.iter().any(|annotated| {
            let ra = &annotated.object;
            let is_accepted = plans
                .advertisements
                .get(&ra.name)
                .is_some_and(|plan| plan.accepted());
            let is_valid = is_accepted && annotated.outbound_snat.is_ok();
            let is_default_vrf = ra.target_vrf == TargetVrf::Default
                || (ra.target_vrf == TargetVrf::Auto && name.is_default());
            ra.pod_network
                && is_default_vrf
                && ra.selects(labels)
                && (is_valid || in_effect.contains(name))
        });
        is_advertised.then_some(Request::AdvertisedOverlay)
    };
    let mut out = BTreeMap::new();
    if let Some(network) = world.default_network() {
        let switched = network.transport.no_overlay().map(|_| Request::Switched);
        let request = switched.or_else(|| overlay(&network.name, None));
        out.extend(request.map(|request| (network.name.clone(), request)));
    }
    // The world keeps a network in no-overlay mode until its nodes have rolled back, so read the request itself.
    for cudn in objects.all(CUDN).map(api::read_cudn) {
        let name = cudn.network_name();
        let request = if cudn.no_overlay_spec().is_some() {
            Some(Request::WithoutTunnel)
        } else if matches!(cudn.requested(), Some(Ok(UserTransport::NoOverlay { .. }))) {
            Some(Request::Switched)
        } else {
            overlay(&name, Some(&cudn.labels))
        };
        out.extend(request.map(|request| (name, request)));
    }
    out.retain(|name, _| {
        world
            .networks
            .get(name)
            .is_some_and(|network| network.topology == Topology::Layer3)
    });
    out
}

/// Makes each node that is not known to be down report the requested networks.
pub(crate) fn node_agents(
    world: &World,
    plans: &Plans,
    objects: &mut Objects,
    assumptions: &mut Assumptions,
) {
    let requests = requests(world, plans, objects);
    for node in world
        .nodes
        .values()
        .filter(|node| node.ready != Some(false))
    {
        let Some(object) = objects.get_mut(NODE, node.name.as_str()) else {
            continue;
        };
        let uninstalls = object
            .pointer("/metadata/annotations")
            .is_some_and(|all| all.get(UNINSTALL).is_some());
        let (mut ready, mut overlays) = (api::ReadySubnets::new(), Vec::new());
        for (name, request) in &requests {
            let is_drained = node.drain && node.cordoned && *request != Request::WithoutTunnel;
            if let Some(subnets) = world
                .subnets(node, name)
                .filter(|_| !uninstalls && !is_drained)
            {
                ready.insert(name.clone(), subnets.to_vec());
                overlays.extend((*request == Request::AdvertisedOverlay).then(|| name.clone()));
            }
        }
        let switched = ready.keys().filter(|name| !overlays.contains(name));
        if node.underlay_ready.iter().eq(&ready) && node.past_the_tunnels().eq(switched) {
            continue;
        }
        let boot = object
            .pointer("/status/nodeInfo/bootID")
            .and_then(Value::as_str);
        let text = api::underlay_ready(boot.unwrap_or_default(), &ready, &overlays);
        set(
            object,
            &["metadata", "annotations", UNDERLAY_READY],
            text.into(),
        );
        assumptions.insert(AGENTS);
    }
}
