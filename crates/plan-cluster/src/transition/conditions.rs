//! What a change of transport waits for.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::frr::Peer;
use model::intent::{RouteAdvertisements, TargetVrf};
use model::network::{Routing, Transport};
use model::node::Node;
use model::tunneling::Step;
use model::{NetworkName, NodeName};

use crate::advertise::node_address::ANNOTATION as NODE_ADDRESS;
use crate::fabric::MANAGED_PREFIX;
use crate::world::World;

/// For each network, the step that a node follows and what it still waits for.
pub type Report = BTreeMap<NetworkName, (Step, Option<String>)>;

/// What the steps depend on, besides the world.
#[derive(Debug, Clone, Default)]
pub struct Evidence {
    /// `[no-overlay] fallback` is `geneve`.
    pub has_fallback: bool,
    /// `[no-overlay] probe-interval` is not 0.
    pub has_probes: bool,
    /// The nodes' reports, or `None` until they are listed.
    pub reports: Option<BTreeMap<NodeName, Report>>,
    /// The established BGP sessions of the default VRF, by node and peer.
    pub sessions: Vec<(NodeName, IpAddr)>,
}

const NO_PROBES: &str = "[no-overlay] probe-interval is 0, so no path can be verified";

/// A node that is not Ready follows when it returns. While it answers probes, its peers wait for it.
fn members<'a>(world: &'a World, network: &NetworkName) -> impl Iterator<Item = &'a NodeName> {
    let nodes = world.nodes.values();
    let nodes = nodes
        .filter(move |node| node.ready != Some(false) && world.subnets(node, network).is_some());
    nodes.map(|node| &node.name)
}

impl Evidence {
    pub(super) fn needs_tunnels(&self, world: &World) -> bool {
        self.has_fallback || self.has_probes && world.nodes.values().any(Node::is_drained)
    }

    /// Why a change cannot start.
    pub(super) fn obstacle(
        &self,
        world: &World,
        network: &NetworkName,
        from: Transport,
        to: Transport,
    ) -> Option<String> {
        // Advertising a Geneve network first would interrupt its SNAT.
        let advertises_later = from == Transport::Geneve
            && to.no_overlay().is_some_and(|options| options.outbound_snat);
        let why = match to.routing() {
            _ if !self.has_probes => NO_PROBES,
            Some(_) if !world.features.route_advertisements => {
                "[ovnkubernetesfeature] enable-route-advertisements is false"
            }
            Some(Routing::Managed) if world.fabric.is_none() => "[bgp-managed] topology is not set",
            Some(Routing::Unmanaged)
                if !advertises_later && advertisements(world, network).next().is_none() =>
            {
                "no RouteAdvertisements of yours advertises the network's pods"
            }
            Some(routing) => return overlap(world, network, routing),
            None => return None,
        };
        Some(why.to_owned())
    }

    /// The first node that has not finished the step.
    pub(super) fn unconfirmed(
        &self,
        world: &World,
        network: &NetworkName,
        step: Step,
    ) -> Option<String> {
        if !self.has_probes {
            return Some(NO_PROBES.to_owned());
        }
        let Some(reports) = &self.reports else {
            return Some("the NodeRoutes are not listed yet".to_owned());
        };
        if members(world, network).next().is_none() {
            return Some("no Ready node has a subnet of the network".to_owned());
        }
        members(world, network).find_map(|node| match reports.get(node).and_then(|report| report.get(network)) {
            Some((reported, waiting)) if *reported == step => Some(format!("on node {node}, {}", waiting.as_ref()?)),
            _ => Some(format!("node {node} has not confirmed it yet, which needs a running node-agent and the CRDs of this version")),
        })
    }

    /// A session between nodes that no FRRConfiguration has any more. Its routes are about to disappear.
    pub(super) fn old_session(&self, world: &World) -> Option<String> {
        let live = || {
            world
                .nodes
                .values()
                .filter(|node| node.ready != Some(false))
        };
        let mut unconfigured: BTreeSet<IpAddr> =
            live().flat_map(|node| node.internal_ips.clone()).collect();
        let routers = world
            .frr
            .values()
            .flatten()
            .flat_map(|object| &object.routers);
        for neighbor in routers.flat_map(|router| &router.neighbors) {
            if let Peer::Address(address) = &neighbor.peer
                && let Ok(address) = address.parse()
            {
                unconfigured.remove(&address);
            }
        }
        let mut sessions = self.sessions.iter();
        let (node, peer) = sessions.find(|(name, peer)| {
            unconfigured.contains(peer) && live().any(|node| node.name == *name)
        })?;
        Some(format!(
            "node {node} still has the managed fabric's BGP session with {peer}"
        ))
    }
}

/// The user's RouteAdvertisements for a network's pods. Acceptance is not required: their AS numbers may conflict with the managed
/// fabric's until that is gone.
fn advertisements<'a>(
    world: &'a World,
    network: &NetworkName,
) -> impl Iterator<Item = &'a RouteAdvertisements> {
    let cudn = world
        .cudns
        .values()
        .find(|cudn| cudn.network_name() == *network);
    let all = world.ras.values().flatten();
    all.filter(move |ra| {
        !ra.name.starts_with(MANAGED_PREFIX)
            && ra.pod_network
            && cudn.map_or_else(|| ra.selects(None), |cudn| cudn.is_selected_by(ra))
    })
}

/// The user's routing must end while the tunnels carry the traffic. It would answer the probes that verify the managed fabric, and
/// turn SNAT off for Geneve. It stays if pods' external traffic or the nodes' own addresses depend on it.
pub(super) fn old_advertisement(
    world: &World,
    network: &NetworkName,
    from: Transport,
) -> Option<String> {
    from.no_overlay()
        .filter(|options| options.routing == Routing::Unmanaged && options.outbound_snat)?;
    if world
        .frr
        .values()
        .flatten()
        .any(|source| source.annotations.contains_key(NODE_ADDRESS))
    {
        return None;
    }
    let name = &advertisements(world, network)
        .find(|ra| ra.target_vrf == TargetVrf::Default)?
        .name;
    Some(format!(
        "traffic uses the tunnels now, so delete RouteAdvertisements {name} or deselect the network in it"
    ))
}

/// Another network that would share subnets with this one in the default VRF. Nodes would deliver its packets to the wrong network.
fn overlap(world: &World, network: &NetworkName, routing: Routing) -> Option<String> {
    let uses_default_vrf = |name: &NetworkName, routing: Option<Routing>| {
        let targets: Vec<_> = advertisements(world, name)
            .map(|ra| &ra.target_vrf)
            .collect();
        targets.contains(&&TargetVrf::Default)
            || routing.is_some_and(|routing| routing == Routing::Managed || targets.is_empty())
    };
    let own = world
        .networks
        .get(network)
        .filter(|_| uses_default_vrf(network, Some(routing)))?;
    world
        .networks
        .values()
        .filter(|other| other.name != *network)
        .find_map(|other| {
            let subnet = own
                .prefixes()
                .find(|subnet| other.prefixes().any(|theirs| theirs.overlaps(subnet)))?;
            let requested = world
                .running
                .get(&other.name)
                .and_then(|running| running.requested?.routing());
            let is_shared = [other.transport.routing(), requested]
                .into_iter()
                .any(|routing| uses_default_vrf(&other.name, routing));
            is_shared.then(|| {
                format!(
                    "its subnet {subnet} overlaps network {}, which is routed in the same VRF",
                    other.name
                )
            })
        })
}
