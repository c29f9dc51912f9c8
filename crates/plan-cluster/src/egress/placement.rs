//! Chooses the node for an egress address.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::egress::{ASSIGNABLE, Request};
use model::intent::{RouteAdvertisements, TargetVrf};
use model::node::Node;
use model::{Family, InterfaceAddr, NetworkName, NodeName};

use crate::world::World;

/// The results for the [`probe_targets`].
#[derive(Debug, Default)]
pub struct Liveness {
    /// Whether each answers. One without a result yet is absent.
    pub answers: BTreeMap<IpAddr, bool>,
    /// The one on which the cluster-manager's leader runs.
    pub local: Option<IpAddr>,
}

/// The addresses of the nodes whose health matters.
#[must_use]
pub fn probe_targets(world: &World) -> BTreeSet<IpAddr> {
    if world.egress_requests.values().all(Request::is_external) {
        return BTreeSet::new();
    }
    labeled(world)
        .filter_map(|node| node.internal_ips.first().copied())
        .collect()
}

fn labeled(world: &World) -> impl Iterator<Item = &Node> {
    world
        .nodes
        .values()
        .filter(|node| node.labels.contains_key(ASSIGNABLE))
}

fn interfaces(node: &Node) -> impl Iterator<Item = &InterfaceAddr> {
    node.primary
        .known()
        .into_iter()
        .chain(node.host_cidrs.known())
        .flatten()
}

fn is_on_link(node: &Node, address: IpAddr) -> bool {
    interfaces(node).any(|own| own.subnet().contains_ip(address))
}

pub(super) fn selects(world: &World, ra: &RouteAdvertisements, network: &NetworkName) -> bool {
    if network.is_default() {
        return ra.selects(None);
    }
    world
        .cudns
        .values()
        .any(|cudn| cudn.is_selected_by(ra) && cudn.network_name() == *network)
}

pub(super) struct Placement<'a> {
    world: &'a World,
    liveness: &'a Liveness,
    labeled: Vec<&'a Node>,
    node_addresses: BTreeMap<IpAddr, &'a NodeName>,
    /// How many addresses each node has been given.
    load: BTreeMap<&'a NodeName, usize>,
}

impl<'a> Placement<'a> {
    pub(super) fn new(world: &'a World, liveness: &'a Liveness) -> Self {
        let (mut node_addresses, mut load) = (BTreeMap::new(), BTreeMap::new());
        for node in world.nodes.values() {
            let own = interfaces(node)
                .map(|own| &own.ip)
                .chain(&node.internal_ips);
            node_addresses.extend(own.map(|ip| (*ip, &node.name)));
        }
        for node in world
            .egress_requests
            .values()
            .flat_map(|request| request.assignment.nodes.values())
        {
            *load.entry(node).or_default() += 1;
        }
        Self {
            world,
            liveness,
            labeled: labeled(world).collect(),
            node_addresses,
            load,
        }
    }

    /// The node whose own address this is.
    pub(super) fn node_with(&self, address: IpAddr) -> Option<&NodeName> {
        self.node_addresses.get(&address).copied()
    }

    /// The subnet of an egress node whose first or last address this is.
    pub(super) fn subnet_bounded_by(&self, address: IpAddr) -> Option<model::Prefix> {
        let mut subnets = self
            .labeled
            .iter()
            .flat_map(|node| interfaces(node))
            .map(|own| own.subnet());
        subnets.find(|subnet| {
            let last = subnet
                .subnet_count(subnet.family().host_len())
                .saturating_sub(1);
            subnet.network() == address || address.is_ipv4() && subnet.nth(last) == Some(address)
        })
    }

    /// `placed` has the current nodes of the object's addresses.
    pub(super) fn place(
        &mut self,
        address: IpAddr,
        networks: &BTreeSet<NetworkName>,
        placed: &BTreeMap<IpAddr, NodeName>,
    ) -> Result<NodeName, String> {
        if self.labeled.is_empty() {
            return Err(format!("no node has the label {ASSIGNABLE}"));
        }
        let eligible = self.eligible(address, networks);
        let best = eligible.iter().copied().min_by_key(|node| {
            let siblings = placed.iter().filter(|(ip, name)| {
                **name == node.name && Family::of(**ip) == Family::of(address)
            });
            (
                Reverse(self.health(node, false)),
                networks
                    .iter()
                    .any(|network| self.world.subnets(node, network).is_none()),
                !is_on_link(node, address),
                // Its failure would also take the cluster-manager's leader, which delays the move.
                self.liveness
                    .local
                    .is_some_and(|ip| node.internal_ips.contains(&ip)),
                siblings.count(),
                self.load.get(&node.name).copied(),
            )
        });
        let best = best.ok_or_else(|| {
            format!("no node with the label {ASSIGNABLE} has it in a subnet, or advertises its IP family through a RouteAdvertisements with EgressIP")
        })?;
        // A node that answers but is not Ready may have lost the API server, and would not give the address up.
        let keeps =
            |(answers, is_ready)| answers || (answers, is_ready) >= self.health(best, false);
        let current = eligible
            .iter()
            .find(|node| placed.get(&address) == Some(&node.name));
        if let Some(node) = current.filter(|node| keeps(self.health(node, true))) {
            return Ok(node.name.clone());
        }
        *self.load.entry(&best.name).or_default() += 1;
        Ok(best.name.clone())
    }

    /// The nodes to which replies for the address can return.
    fn eligible(&self, address: IpAddr, networks: &BTreeSet<NetworkName>) -> Vec<&'a Node> {
        let world = self.world;
        let advertisements = Vec::from_iter(world.ras.values().flatten().filter(|ra| {
            ra.egress_ip
                && ra.target_vrf == TargetVrf::Default
                && (networks.is_empty()
                    || networks.iter().any(|network| selects(world, ra, network)))
        }));
        let advertises = |node: &Node| {
            interfaces(node).any(|own| Family::of(own.ip) == Family::of(address))
                && advertisements
                    .iter()
                    .any(|ra| ra.node_selector.matches(&node.labels))
        };
        self.labeled
            .iter()
            .copied()
            .filter(|node| is_on_link(node, address) || advertises(node))
            .collect()
    }

    /// Whether the node answers, or `assumed` without a result; and whether it is Ready.
    fn health(&self, node: &Node, assumed: bool) -> (bool, bool) {
        let answers = node
            .internal_ips
            .first()
            .and_then(|ip| self.liveness.answers.get(ip));
        (
            answers.copied().unwrap_or(assumed),
            node.ready != Some(false),
        )
    }
}
