//! Decides which networks of a RouteAdvertisements get border nodes or host routes, and names the others.

mod text;

use std::collections::BTreeSet;

use model::frr::{FrrConfiguration, Router};
use model::intent::{RouteAdvertisements, TargetVrf};
use model::node::Node;
use model::originated::{
    BORDER_NODES, Options, POD_ADDRESSES, border_obstacle, can_have_pod_routes,
};
use model::{LabelSelector, Network, NetworkName};

use self::text::Kind;
use super::select::{Selection, Served};
use super::{LeftOut, Refusal, wrong};
use crate::cluster::Cluster;
use crate::fabric;
use crate::generated::{DEFAULT_VRF, is_generated, vrf_of};

/// What the annotations ask for and can have.
#[derive(Debug, Default)]
pub(super) struct Request<'a> {
    border_nodes: Option<&'a LabelSelector>,
    bordered: BTreeSet<&'a NetworkName>,
    with_pod_routes: BTreeSet<&'a NetworkName>,
    /// The administrator's objects.
    others: Vec<&'a FrrConfiguration>,
}

impl<'a> Request<'a> {
    /// A refusal keeps the generated objects, so a mistake withdraws no route.
    pub(super) fn of(
        world: &'a Cluster,
        ra: &RouteAdvertisements,
        selection: &Selection<'a>,
        left_out: &mut LeftOut,
    ) -> Result<Self, Refusal> {
        let options = world.options.get(&ra.name);
        let Some(options) = options.filter(|options| **options != Ok(Options::default())) else {
            return Ok(Self::default());
        };
        let is_managed = fabric::is_of_fabric(world, &ra.name);
        if is_managed || !ra.pod_network {
            let why = format!(
                "{BORDER_NODES} and {POD_ADDRESSES} are ignored; they need a RouteAdvertisements of your own that advertises PodNetwork"
            );
            left_out.field("annotations", &why);
            return Ok(Self::default());
        }
        let options = options.as_ref().map_err(wrong)?;
        let others = world.frr.values().flatten().map(|object| &**object);
        let mut request = Self {
            border_nodes: options.border_nodes.as_ref(),
            others: others
                .filter(|o| o.key.namespace == world.frr_namespace && !is_generated(o))
                .collect(),
            ..Self::default()
        };
        if let Some(why) = request.obstacle(world, ra) {
            let key = request.border_nodes.map_or(POD_ADDRESSES, |_| BORDER_NODES);
            return Err(wrong(format!("annotation {key} {why}")));
        }
        for (name, served) in &selection.networks {
            if options.pod_addresses && can_have_pod_routes(served.network) {
                request.with_pod_routes.insert(name);
            }
            match border_obstacle(served.network, world.features.loose_isolation) {
                _ if request.border_nodes.is_none() => {}
                None => drop(request.bordered.insert(name)),
                Some(why) => {
                    let why = format!("annotation {BORDER_NODES} is ignored, because {why}");
                    left_out.field(&format!("network {name}"), &why);
                }
            }
        }
        if options.pod_addresses && request.with_pod_routes.is_empty() {
            let why = "it is ignored, because no selected network is a Layer 2 network over Geneve";
            left_out.field(&format!("annotation {POD_ADDRESSES}"), why);
        }
        request.name_static_ranges(world, left_out);
        Ok(request)
    }

    /// FRR would keep advertising such a range without the node-agent's route.
    fn name_static_ranges(&self, world: &Cluster, left_out: &mut LeftOut) {
        let networks = self
            .bordered
            .iter()
            .filter_map(|name| world.networks.get(*name));
        for range in networks.flat_map(Network::prefixes) {
            let originates = |r: &Router| vrf_of(r) == DEFAULT_VRF && r.prefixes.contains(&range);
            for object in self
                .others
                .iter()
                .filter(|o| o.routers.iter().any(originates))
            {
                let mut borders = world.nodes.values().filter(|node| self.is_border(node));
                if borders.any(|node| object.node_selector.matches(&node.labels)) {
                    let why = format!(
                        "routers[].prefixes has {range}, so border nodes cannot withdraw that range; remove it"
                    );
                    left_out.source(&object.key, &why);
                }
            }
        }
    }

    fn obstacle(&self, world: &Cluster, ra: &RouteAdvertisements) -> Option<String> {
        let is_border = self.border_nodes.is_some();
        let need = if world.beside {
            "needs [ovn] topology = build"
        } else if is_border && world.features.shared_gateway {
            "needs [gateway] mode = local, as in the installation cni-routed"
        } else if is_border && ra.target_vrf != TargetVrf::Default {
            "needs the default spec.targetVRF"
        } else if is_border && !world.nodes.values().any(|node| self.is_border(node)) {
            "selects no node; correct it, or label the border nodes"
        } else {
            let other = self.others.iter().find(|object| {
                let mut texts = object.raw.iter();
                texts.any(|raw| raw.config.contains("redistribute kernel"))
            })?;
            return Some(format!(
                "would replace `redistribute kernel` in FRRConfiguration {}; use routers[].prefixes there instead",
                other.key
            ));
        };
        Some(need.to_owned())
    }

    fn is_border(&self, node: &Node) -> bool {
        self.border_nodes
            .is_some_and(|selector| selector.matches(&node.labels))
    }

    pub(super) fn has_any_range(&self, node: &Node) -> bool {
        !self.bordered.is_empty() && self.is_border(node)
    }

    /// Whether the node advertises the network's whole range.
    pub(super) fn has_range(&self, node: &Node, network: &NetworkName) -> bool {
        self.bordered.contains(network) && self.is_border(node)
    }

    /// Whether the node leaves the network to the border nodes.
    pub(super) fn is_behind_border(&self, node: &Node, network: &NetworkName) -> bool {
        self.bordered.contains(network) && !self.is_border(node)
    }

    /// The raw configuration for the `routers` of a node's object. The first has the neighbors, which come from `source`.
    pub(super) fn text(
        &self,
        node: &Node,
        networks: &[Served<'_>],
        source: &Router,
        routers: &[Router],
    ) -> String {
        let (mut out, Some(target)) = (String::new(), routers.first()) else {
            return String::new();
        };
        for served in networks {
            let network = served.network;
            let (kind, vrf) = if self.has_range(node, &network.name) {
                (Kind::Range, DEFAULT_VRF.to_owned())
            } else if self.with_pod_routes.contains(&network.name) {
                (Kind::Pods, served.own_vrf())
            } else {
                continue;
            };
            let Some(origin) = routers.iter().find(|router| vrf_of(router) == vrf) else {
                continue;
            };
            out += &text::redistribution(kind, network, origin);
            for neighbor in &target.neighbors {
                let stem = self.stem(node, vrf_of(target), neighbor.peer.as_str());
                let original = source.neighbors.iter().find(|n| n.peer == neighbor.peer);
                let original = original.map(|neighbor| &neighbor.advertise);
                out += &text::filters(kind, network, &stem, neighbor, original);
            }
        }
        out
    }

    /// The start of the names of a neighbor's filters on a node.
    pub(super) fn stem(&self, node: &Node, vrf: &str, peer: &str) -> String {
        let objects = self.others.iter();
        let routers = objects
            .filter(|object| object.node_selector.matches(&node.labels))
            .flat_map(|object| &object.routers);
        let mut named = routers
            .filter(|router| router.vrf == vrf)
            .flat_map(|router| &router.neighbors);
        if vrf != DEFAULT_VRF || named.any(|neighbor| neighbor.peer.as_str() == peer) {
            format!("{peer}-{vrf}")
        } else {
            peer.to_owned()
        }
    }
}

#[cfg(test)]
mod tests;
