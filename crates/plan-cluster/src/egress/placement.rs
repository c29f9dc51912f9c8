//! Chooses the node for an egress address.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::egress::{ASSIGNABLE, Request};
use model::frr::{FrrConfiguration, Peer};
use model::intent::{RouteAdvertisements, TargetVrf};
use model::node::Node;
use model::{Cause, Family, InterfaceAddr, NetworkName, NodeName};

use super::health::{Candidate, Grade, Health};
use super::observed::Observed;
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

/// The neighbors in the default VRF.
fn neighbors(object: &FrrConfiguration) -> impl Iterator<Item = &str> {
    let routers = object
        .routers
        .iter()
        .filter(|router| matches!(router.vrf.as_str(), "" | "default"));
    routers
        .flat_map(|router| &router.neighbors)
        .map(|neighbor| {
            let (Peer::Address(name) | Peer::Interface(name)) = &neighbor.peer;
            name.as_str()
        })
}

/// The addresses of all configured neighbors. Generated objects only repeat them, once for each node.
pub(super) fn bgp_peers(world: &World) -> BTreeSet<IpAddr> {
    let objects = world
        .frr
        .values()
        .flatten()
        .filter(|object| !crate::generated::is_ours(object));
    objects
        .flat_map(|object| neighbors(object))
        .filter_map(|name| name.parse().ok())
        .collect()
}

pub(super) struct Placement<'a> {
    health: Health<'a>,
    world: &'a World,
    liveness: &'a Liveness,
    labeled: Vec<&'a Node>,
    node_addresses: BTreeMap<IpAddr, &'a NodeName>,
    /// How many addresses each node has been given.
    load: BTreeMap<&'a NodeName, usize>,
}

impl<'a> Placement<'a> {
    pub(super) fn new(
        world: &'a World,
        liveness: &'a Liveness,
        observed: Option<&'a Observed>,
    ) -> Self {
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
            health: Health::new(world, &liveness.answers, observed),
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
        let eligible = self.eligible(address, networks, placed.get(&address));
        let graded = Vec::from_iter(eligible.iter().map(|one| (self.health.grade(one).0, one)));
        let drawbacks = |one: &Candidate<'_>| {
            let lacks_network = networks
                .iter()
                .any(|network| self.world.subnets(one.node, network).is_none());
            (lacks_network, one.peers.is_some())
        };
        let siblings = |one: &Candidate<'_>| {
            let others = placed
                .iter()
                .filter(|(ip, _)| **ip != address && Family::of(**ip) == Family::of(address));
            others.filter(|(_, name)| **name == one.node.name).count()
        };
        let best = graded.iter().min_by_key(|(grade, one)| {
            // Its failure would also take the cluster-manager's leader, which delays the move.
            let leads = self
                .liveness
                .local
                .is_some_and(|ip| one.node.internal_ips.contains(&ip));
            (
                *grade,
                drawbacks(one),
                siblings(one),
                leads,
                self.load.get(&one.node.name).copied(),
            )
        });
        let (grade, best) = *best.ok_or_else(|| {
            format!("no node with the label {ASSIGNABLE} has it in a subnet, or advertises its IP family through a RouteAdvertisements with EgressIP")
        })?;
        if let Some((own, holder)) = graded.iter().find(|(_, one)| one.is_holder) {
            let can_spread = grade == Grade::Healthy
                && siblings(best) < siblings(holder)
                && [best, holder]
                    .iter()
                    .all(|one| self.health.is_reporting(&one.node.name));
            if *own <= grade && !can_spread {
                return Ok(holder.node.name.clone());
            }
        }
        *self.load.entry(&best.node.name).or_default() += 1;
        Ok(best.node.name.clone())
    }

    /// Why an assigned address loses traffic.
    pub(super) fn fault(
        &self,
        address: IpAddr,
        node: &NodeName,
        networks: &BTreeSet<NetworkName>,
    ) -> Option<(Cause, String)> {
        let holder = self
            .eligible(address, networks, Some(node))
            .into_iter()
            .find(|one| one.is_holder)?;
        let unbuilt = networks
            .iter()
            .find(|network| self.world.subnets(holder.node, network).is_none());
        let why = (self.health.grade(&holder).1)
            .or_else(|| {
                Some(format!(
                    "its tunnel to node {} is down",
                    self.health.lost_peer(node)?
                ))
            })
            .or_else(|| Some(format!("it has no subnet of network {}", unbuilt?)));
        if let Some(why) = why {
            return Some((
                Cause::EgressIpNotServed,
                format!("node {node} cannot serve {address}: {why}"),
            ));
        }
        let former = self.health.former_holder(address, node)?;
        let message = format!(
            "{address} has moved to node {node}, but node {former} is not reporting and may still use it"
        );
        Some((Cause::EgressIpHeldTwice, message))
    }

    /// The nodes to which replies for the address can return.
    fn eligible(
        &self,
        address: IpAddr,
        networks: &BTreeSet<NetworkName>,
        holder: Option<&NodeName>,
    ) -> Vec<Candidate<'a>> {
        let world = self.world;
        let advertisements = Vec::from_iter(world.ras.values().flatten().filter(|ra| {
            ra.egress_ip
                && ra.target_vrf == TargetVrf::Default
                && (networks.is_empty()
                    || networks.iter().any(|network| selects(world, ra, network)))
        }));
        let candidate = |node: &'a Node| {
            let mut peers = None;
            if !is_on_link(node, address) {
                interfaces(node).find(|own| Family::of(own.ip) == Family::of(address))?;
                let own = advertisements
                    .iter()
                    .filter(|ra| ra.node_selector.matches(&node.labels));
                own.clone().next()?;
                let objects = world.frr.values().flatten().filter(|object| {
                    object.node_selector.matches(&node.labels)
                        && own
                            .clone()
                            .any(|ra| ra.frr_selector.matches(&object.labels))
                });
                peers = Some(receivers(
                    objects.flat_map(|object| neighbors(object)),
                    address,
                ));
            }
            let is_holder = holder == Some(&node.name);
            Some(Candidate {
                node,
                address,
                is_holder,
                peers,
            })
        };
        self.labeled.iter().copied().filter_map(candidate).collect()
    }
}

/// The neighbors that learn an address. Those of the other family count only if there are no others.
fn receivers<'a>(neighbors: impl Iterator<Item = &'a str>, address: IpAddr) -> Vec<String> {
    let (mut same, mut other) = (Vec::new(), Vec::new());
    for name in neighbors {
        match name.parse::<IpAddr>() {
            Ok(ip) if Family::of(ip) == Family::of(address) => same.push(ip.to_string()),
            Ok(ip) => other.push(ip.to_string()),
            Err(_) => same.push(name.to_owned()),
        }
    }
    if same.is_empty() { other } else { same }
}
