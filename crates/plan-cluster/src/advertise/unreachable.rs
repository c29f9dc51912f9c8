//! Pod subnets of no-overlay networks that no BGP session carries, so that other nodes cannot reach them.
//! In: the checked drafts. Out: entries in the `Complete` condition of each RouteAdvertisements concerned.
//! Invariant: no object changes, and a subnet that any RouteAdvertisements gets to a neighbor is not reported.
//! Not here: nodes that have no session at all (`maker`, `members`).

use std::collections::BTreeMap;
use std::sync::Arc;

use model::frr::{FrrConfiguration, Router};
use model::network::Routing;
use model::node::Node;
use model::{Family, Network, NodeName, Prefix};

use super::Draft;
use crate::cluster::Cluster;
use crate::fabric::{self, members};
use crate::generated::{Generated, Vrfs};
use crate::world::World;

type Drafts<'a> = BTreeMap<String, Draft<'a>>;
/// The name of a RouteAdvertisements, a node, and what to report.
type Entry<'a> = (String, &'a Node, String);

pub(super) fn report(world: &Cluster, drafts: &mut Drafts<'_>) {
    let mut entries = managed(world, drafts);
    entries.extend(unmanaged(world, drafts));
    for (ra, node, text) in entries {
        if let Some(draft) = drafts.get_mut(&ra) {
            draft.left_out.node(node, &text);
        }
    }
}

fn label(family: Family) -> &'static str {
    match family {
        Family::V4 => "IPv4",
        Family::V6 => "IPv6",
    }
}

/// A session of the fabric carries the family of its address only.
fn managed<'a>(world: &'a World, drafts: &Drafts<'_>) -> Vec<Entry<'a>> {
    let (Some(settings), Some(draft)) = (&world.fabric, drafts.get(&fabric::base_name())) else {
        return Vec::new();
    };
    let networks = fabric::managed_networks(world);
    let mut out = Vec::new();
    for node in world.nodes.values() {
        let Some(peer) = draft.desired.get(&members::peer_key(settings, &node.name)) else {
            continue;
        };
        let addresses = members::addresses(peer);
        let has_session = |family| addresses.iter().any(|ip| Family::of(*ip) == family);
        for network in &networks {
            let subnets = world.subnets(node, &network.name).unwrap_or_default();
            for subnet in subnets.iter().filter(|s| !has_session(s.family())) {
                let family = label(subnet.family());
                let text = format!(
                    "other nodes cannot reach its pod subnet {subnet}, because the managed fabric has no {family} session with it; give the node an {family} InternalIP (kubelet --node-ip)"
                );
                out.push((fabric::advertisement_name(&network.name), node, text));
            }
        }
    }
    out
}

fn unmanaged<'a>(world: &'a Cluster, drafts: &Drafts<'_>) -> Vec<Entry<'a>> {
    let vrfs = Vrfs::of(world);
    let evpn = world.evpn_networks();
    let is_unmanaged = |network: &&Network| {
        let options = network
            .transport
            .no_overlay()
            .filter(|_| !evpn.contains_key(&network.name));
        options.is_some_and(|options| options.routing == Routing::Unmanaged)
    };
    let mut out = Vec::new();
    for (ra, draft) in drafts.iter().filter(|(_, draft)| draft.fabric.is_none()) {
        for node in draft.of_node.keys().filter_map(|n| world.nodes.get(n)) {
            let routers = wanted(draft, &node.name).flat_map(|object| &object.routers);
            let originated = routers.flat_map(|r| r.prefixes.iter().map(move |p| (r, p)));
            for (router, subnet) in originated.filter(|(r, p)| !advertises(r, p)) {
                let networks = vrfs.networks_of(router, subnet).into_iter();
                let is_lost = |network: &Network| {
                    let mut routers = routers_of(drafts, &node.name);
                    !routers.any(|r| {
                        advertises(r, subnet) && vrfs.networks_of(r, subnet).contains(&network)
                    })
                };
                if networks.filter(is_unmanaged).any(is_lost) {
                    let text = format!(
                        "other nodes cannot reach its pod subnet {subnet}, because no neighbor carries it; add an {} or unnumbered neighbor to a selected FRRConfiguration",
                        label(subnet.family())
                    );
                    out.push((ra.clone(), node, text));
                }
            }
        }
    }
    out
}

fn advertises(router: &Router, subnet: &Prefix) -> bool {
    let mut neighbors = router.neighbors.iter();
    neighbors.any(|neighbor| neighbor.advertise.prefixes.contains(subnet))
}

fn wanted<'d>(
    draft: &'d Draft<'_>,
    node: &NodeName,
) -> impl Iterator<Item = &'d Arc<FrrConfiguration>> {
    let keys = draft.of_node.get(node).into_iter().flatten();
    keys.filter_map(|key| draft.desired.get(key))
}

/// The routers that all RouteAdvertisements write or keep for a node.
fn routers_of<'d>(drafts: &'d Drafts<'d>, node: &'d NodeName) -> impl Iterator<Item = &'d Router> {
    let objects = drafts.values().flat_map(move |draft| {
        let kept = draft.owned.iter().filter(|o| draft.keep.contains(o.key));
        let kept = kept.filter(move |o| o.node() == Some(node.as_str()));
        wanted(draft, node).chain(kept.filter_map(Generated::object))
    });
    objects.flat_map(|object| &object.routers)
}
