//! Assigns the addresses of EgressIPs to nodes, and gives them their slots.
//!
//! An address stays on its node until that node is ineligible, or another one is healthier. A failed health check alone never
//! unassigns it. Objects that another controller has assigned keep their status.

mod health;
mod observed;
mod placement;
pub mod services;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::egress::{Assignment, Faults, Request, Slot, is_service, title};
use model::intent::TargetVrf;
use model::network::Topology;
use model::{Cause, Family, LabelSelector, NetworkName, Prefix, hash};

pub use observed::{NodeReport, Observed};
pub use placement::{Liveness, probe_targets};
use placement::{Placement, bgp_peers, selects};

use crate::cluster::Cluster;
pub use crate::compat::egress::*;
use crate::world::World;

const LONGEST_PROBLEM: usize = 900;

type Slots = BTreeMap<(IpAddr, NetworkName), Slot>;

/// Whether a network needs its tunnels to reach an egress node.
pub(crate) fn uses(world: &World, network: &NetworkName) -> bool {
    let mut slots = world
        .egress_requests
        .values()
        .flat_map(|request| request.assignment.slots.iter().flatten());
    slots.any(|((_, name), _)| name == network)
}

/// What egress addresses are assigned from.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub struct Inputs<'a> {
    /// The objects.
    pub cluster: &'a Cluster,
    /// The transit subnets.
    pub transit: &'a [Prefix],
    /// The results of the health checks.
    pub liveness: &'a Liveness,
    /// What the nodes report.
    pub observed: Option<&'a Observed>,
}

impl<'a> Inputs<'a> {
    /// Without the nodes' reports.
    #[must_use]
    pub const fn new(cluster: &'a Cluster, transit: &'a [Prefix], liveness: &'a Liveness) -> Self {
        Self {
            cluster,
            transit,
            liveness,
            observed: None,
        }
    }
}

/// What each EgressIP is to record, and the assigned addresses that lose traffic.
#[must_use]
pub fn plan(inputs: Inputs<'_>) -> BTreeMap<String, (Assignment, Faults)> {
    let mut allocator = Allocator::new(inputs);
    by_precedence(inputs.cluster)
        .into_iter()
        .filter(|(name, _)| !is_service(name))
        .map(|(name, request)| (name.clone(), allocator.assign(name, request)))
        .collect()
}

fn by_precedence(world: &World) -> Vec<(&String, &Request)> {
    let mut requests = Vec::from_iter(&world.egress_requests);
    requests.sort_by_key(|(_, request)| (!request.is_external(), request.created));
    requests
}

struct Allocator<'a> {
    world: &'a Cluster,
    transit: &'a [Prefix],
    primary: BTreeMap<&'a str, NetworkName>,
    placement: Placement<'a>,
    observed: Option<&'a Observed>,
    bgp_peers: BTreeSet<IpAddr>,
    /// The EgressIP that holds each address.
    owners: BTreeMap<IpAddr, &'a str>,
    /// The slots that objects have now.
    recorded: BTreeSet<Slot>,
    /// The slots of this plan.
    given: BTreeSet<Slot>,
}

impl<'a> Allocator<'a> {
    fn new(inputs: Inputs<'a>) -> Self {
        let Inputs {
            cluster: world,
            transit,
            liveness,
            observed,
        } = inputs;
        let mut allocator = Self {
            world,
            transit,
            primary: world.primary_networks(),
            placement: Placement::new(world, liveness, observed),
            observed,
            bgp_peers: bgp_peers(world),
            owners: BTreeMap::new(),
            recorded: BTreeSet::new(),
            given: BTreeSet::new(),
        };
        for (name, request) in by_precedence(world) {
            for address in request.assignment.nodes.keys() {
                allocator.owners.entry(*address).or_insert(name);
            }
            allocator
                .recorded
                .extend(request.assignment.slots.iter().flat_map(BTreeMap::values));
        }
        allocator
    }

    fn assign(&mut self, name: &'a str, request: &Request) -> (Assignment, Faults) {
        let before = &request.assignment;
        if request.is_external() {
            let kept = Assignment {
                problem: None,
                ..before.clone()
            };
            return (kept, Faults::new());
        }
        let mut problems = request.errors.clone();
        let mut networks = self.networks(request);
        networks.retain(|network| {
            self.unsupported(network)
                .or_else(|| self.captured(network, request))
                .map(|why| problems.push(why))
                .is_none()
        });
        let (mut nodes, mut slots) = (before.nodes.clone(), Slots::new());
        nodes.retain(|address, _| request.addresses.contains(address));
        for address in request.addresses.iter().copied() {
            let placed = self.claim(name, address, &networks).and_then(|()| {
                let is_new = !before
                    .slots
                    .iter()
                    .flatten()
                    .any(|((own, _), _)| *own == address);
                self.conflict(address, is_new).map_or(Ok(()), Err)?;
                slots.extend(self.slots(address, &networks, before)?);
                self.placement.place(address, &networks, &nodes)
            });
            match placed {
                Ok(node) => drop(nodes.insert(address, node)),
                Err(why) => {
                    nodes.remove(&address);
                    problems.push(format!("spec.egressIPs: {address} is not assigned: {why}"));
                }
            }
        }
        problems.extend(self.dropped_family(request, &networks));
        let faults = nodes.iter().filter_map(|(address, node)| {
            let fault = self.placement.fault(*address, node, &networks).or_else(|| {
                let message = self.observed?.later_conflict(node, *address)?;
                Some((Cause::EgressIpInUse, message))
            });
            Some((*address, fault?))
        });
        let faults = faults.collect();
        let assignment = Assignment {
            slots: (before.slots.is_some() || !nodes.is_empty()).then_some(slots),
            nodes,
            problem: (!problems.is_empty())
                .then(|| model::text::abridged(&problems.join("; "), LONGEST_PROBLEM)),
        };
        (assignment, faults)
    }

    /// What outside the pod network has the address.
    fn conflict(&self, address: IpAddr, is_new: bool) -> Option<String> {
        if self.bgp_peers.contains(&address) {
            return Some("it is the address of a BGP peer".to_owned());
        }
        if self.world.excluded_addresses.contains(&address) {
            return Some("it is the address of a node that matches no-hostsubnet-nodes".to_owned());
        }
        self.observed?.conflict(address, is_new)
    }

    /// A family of the selected pods for which neither this object nor another one has an address.
    fn dropped_family(
        &self,
        request: &Request,
        networks: &BTreeSet<NetworkName>,
    ) -> Option<String> {
        let has = |request: &Request, family| {
            request.addresses.iter().any(|ip| Family::of(*ip) == family)
        };
        request.addresses.first()?;
        let family = Family::ALL
            .into_iter()
            .find(|family| !has(request, *family))?;
        let others = self.world.egress_requests.values().filter(|other| {
            !other.is_external()
                && has(other, family)
                && (other.pods == request.pods || other.pods == LabelSelector::default())
        });
        let default = NetworkName::default_network();
        let (namespace, _) = self.world.namespaces.iter().find(|(name, namespace)| {
            let network = self.primary.get(name.as_str()).unwrap_or(&default);
            request.selects_namespace(&namespace.labels)
                && networks.contains(network)
                && self
                    .world
                    .networks
                    .get(network)
                    .is_some_and(|own| own.families().contains(&family))
                && !others
                    .clone()
                    .any(|other| other.selects_namespace(&namespace.labels))
        })?;
        let version = family.version();
        Some(format!(
            "spec.egressIPs has no IP{version} address, so the external IP{version} traffic of its pods in namespace {namespace} is dropped"
        ))
    }

    fn networks(&self, request: &Request) -> BTreeSet<NetworkName> {
        let selected = self
            .world
            .namespaces
            .iter()
            .filter(|(_, namespace)| request.selects_namespace(&namespace.labels));
        selected
            .map(|(name, _)| {
                self.primary
                    .get(name.as_str())
                    .cloned()
                    .unwrap_or_else(NetworkName::default_network)
            })
            .collect()
    }

    /// Layer 2 networks have no transit switch, and the default VRF would bypass the isolation of VRF-lite.
    fn unsupported(&self, name: &NetworkName) -> Option<String> {
        let world = self.world;
        let is_layer2 = world
            .networks
            .get(name)
            .is_some_and(|network| network.topology == Topology::Layer2);
        let mut advertisements = world.ras.values().flatten();
        let has_own_vrf = !name.is_default()
            && advertisements
                .any(|ra| ra.target_vrf != TargetVrf::Default && selects(world, ra, name));
        (is_layer2 || has_own_vrf || world.stays_in_own_vrf(name)).then(|| {
            format!("spec.namespaceSelector selects network {name}, whose external traffic is dropped; allowed: Layer 3 networks that use the default VRF")
        })
    }

    /// A tenant whose subnet contains an address must not take it from the other namespaces.
    fn captured(&self, name: &NetworkName, request: &Request) -> Option<String> {
        let network = self
            .world
            .networks
            .get(name)
            .filter(|_| model::user_network::tenant::is_namespaced(name))?;
        let address = request
            .addresses
            .iter()
            .find(|ip| network.holds(&Prefix::host(**ip)))?;
        Some(format!(
            "network {name} is left out, because its subnets contain {address}"
        ))
    }

    fn claim(
        &mut self,
        name: &'a str,
        address: IpAddr,
        networks: &BTreeSet<NetworkName>,
    ) -> Result<(), String> {
        let world = self.world;
        let owner = *self.owners.entry(address).or_insert(name);
        if owner != name {
            return Err(format!("{} has it", title(owner)));
        }
        if let Some(node) = self.placement.node_with(address) {
            return Err(format!("it is an address of node {node}"));
        }
        if let Some(subnet) = self.placement.subnet_bounded_by(address) {
            return Err(format!(
                "it is the network or broadcast address of {subnet}"
            ));
        }
        if let Some((what, _)) = world
            .reserved
            .iter()
            .find(|(_, range)| range.contains_ip(address))
        {
            return Err(format!("it is in {what}"));
        }
        let mut relevant = networks
            .iter()
            .filter_map(|name| world.networks.get(name))
            .chain(world.default_network());
        if let Some(network) =
            relevant.find(|network| network.prefixes().any(|range| range.contains_ip(address)))
        {
            return Err(format!("it is a pod address of network {}", network.name));
        }
        let transit = self
            .transit
            .iter()
            .find(|subnet| subnet.family() == Family::of(address));
        match transit.filter(|subnet| {
            subnet
                .nth(u128::from(Slot::LAST.tunnel_key()) + 1)
                .is_none()
        }) {
            Some(subnet) => Err(format!(
                "the transit subnet {subnet} is too small; allowed: 16 host bits or more"
            )),
            None => Ok(()),
        }
    }

    /// The search starts at a hash, so that a freed slot is rarely reused soon.
    fn slots(
        &mut self,
        address: IpAddr,
        networks: &BTreeSet<NetworkName>,
        before: &Assignment,
    ) -> Result<Slots, String> {
        let mut slots = Slots::new();
        for network in networks {
            let key = (address, network.clone());
            let kept = before
                .slots
                .as_ref()
                .and_then(|slots| slots.get(&key))
                .copied();
            let start = hash::fnv1a64(&format!("{address} {network}")) % u64::from(Slot::COUNT);
            let start = u16::try_from(start).unwrap_or_default();
            let free = (start..Slot::COUNT)
                .chain(0..start)
                .filter_map(Slot::new)
                .filter(|slot| !self.recorded.contains(slot));
            let slot = kept
                .into_iter()
                .chain(free)
                .find(|slot| !self.given.contains(slot));
            let slot = slot.ok_or_else(|| {
                format!(
                    "the limit of {} pairs of address and network is reached",
                    Slot::COUNT
                )
            })?;
            self.given.insert(slot);
            slots.insert(key, slot);
        }
        Ok(slots)
    }
}
