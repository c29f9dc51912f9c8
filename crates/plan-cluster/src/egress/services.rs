//! Chooses the host of each EgressService, and gives its addresses their slots.
//!
//! The load balancer announces the addresses, from the node that has the host's label.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::egress::{Assignment, Faults, Service, is_service};
use model::egress_service::{EgressService, LABEL_PREFIX, Status, label};
use model::node::Node;
use model::selector::Labels;
use model::{Family, NetworkName, NodeName, ObjectKey, hash};

use super::health::{Candidate, Health};
use super::{Allocator, Inputs, LONGEST_PROBLEM};
pub use crate::compat::egress_services::*;
use crate::world::World;

/// The nodes per object whose health is checked.
const CANDIDATES: usize = 8;
/// Load balancers do not announce from nodes with this label, which kubeadm gives to the control plane.
const EXCLUDED: &str = "node.kubernetes.io/exclude-from-external-load-balancers";

/// The Service of an EgressService.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Backing {
    /// Its load-balancer IPs.
    pub addresses: Vec<IpAddr>,
    /// Its selector.
    pub pods: Labels,
    /// With `externalTrafficPolicy: Local`, the nodes that have a ready endpoint. If none has, the pods may need their
    /// address to become ready, so any node can be the host.
    pub only_on: Option<BTreeSet<NodeName>>,
}

/// Each object, with its Service if that exists and has the type LoadBalancer.
pub type Services = BTreeMap<ObjectKey, (EgressService, Option<Backing>)>;

/// The holder comes first. The hash spreads the objects over the nodes.
fn candidates<'a>(
    world: &'a World,
    key: &ObjectKey,
    object: &EgressService,
    backing: &Backing,
) -> Vec<&'a Node> {
    let selected = world
        .nodes
        .values()
        .filter(|node| object.nodes.matches(&node.labels) && !node.labels.contains_key(EXCLUDED));
    let mut nodes = Vec::from_iter(selected.filter(|node| {
        backing
            .only_on
            .as_ref()
            .is_none_or(|own| own.is_empty() || own.contains(&node.name))
    }));
    nodes.sort_by_cached_key(|node| {
        (
            object.status.host.as_ref() != Some(&node.name),
            node.ready == Some(false) || node.is_drained(),
            hash::short(&format!("{key} {}", node.name)),
        )
    });
    nodes.truncate(CANDIDATES);
    nodes
}

/// The addresses of the nodes whose health matters.
#[must_use]
pub fn probe_targets(world: &World, services: &Services) -> BTreeSet<IpAddr> {
    let nodes = services.iter().filter_map(|(key, (object, backing))| {
        Some(candidates(world, key, object, backing.as_ref()?))
    });
    nodes
        .flatten()
        .filter_map(|node| node.internal_ips.first().copied())
        .collect()
}

/// What each object is to record. `egress_ips` is the plan for the EgressIPs, whose slots are taken.
#[must_use]
pub fn plan(
    inputs: Inputs<'_>,
    services: &Services,
    egress_ips: &BTreeMap<String, (Assignment, Faults)>,
) -> BTreeMap<ObjectKey, Status> {
    let (world, mut allocator) = (inputs.cluster, Allocator::new(inputs));
    allocator.given.extend(
        egress_ips
            .values()
            .flat_map(|(plan, _)| &plan.slots)
            .flat_map(BTreeMap::values),
    );
    let (health, mut labels) = (
        Health::new(world, &inputs.liveness.answers, inputs.observed),
        BTreeMap::new(),
    );
    let mut objects = Vec::from_iter(services);
    objects.sort_by_key(|(_, (object, _))| object.created);
    let plans = objects.into_iter().map(|(key, (object, backing))| {
        let owner = *labels.entry(label(&key.to_string())).or_insert(key);
        let result = match (&object.error, backing) {
            (Some(error), _) => Err(error.clone()),
            (_, None) => Err(format!("there is no Service {key} of type LoadBalancer")),
            _ if owner != key => Err(format!(
                "its host's label would equal that of EgressService {owner}; rename one of them"
            )),
            (_, Some(backing)) => place(&mut allocator, &health, key, object, backing),
        };
        let status = result.unwrap_or_else(|why| {
            let mut status = Status::default();
            status.problem = Some(model::text::abridged(&why, LONGEST_PROBLEM));
            status
        });
        (key.clone(), status)
    });
    plans.collect()
}

fn place(
    allocator: &mut Allocator<'_>,
    health: &Health<'_>,
    key: &ObjectKey,
    object: &EgressService,
    backing: &Backing,
) -> Result<Status, String> {
    let (world, mut status) = (allocator.world, Status::default());
    let (name, before) = world
        .egress_requests
        .get_key_value(&key.to_string())
        .ok_or("it has not been read yet")?;
    let network = allocator
        .primary
        .get(key.namespace.as_str())
        .cloned()
        .unwrap_or_else(NetworkName::default_network);
    if allocator.unsupported(&network).is_some() {
        return Err(format!(
            "its namespace has network {network}; allowed: Layer 3 networks that use the default VRF"
        ));
    }
    if backing.pods.is_empty() {
        return Err("its Service has no spec.selector, so it has no pods".to_owned());
    }
    let addresses = Family::ALL.map(|family| {
        backing
            .addresses
            .iter()
            .copied()
            .find(|address| Family::of(*address) == family)
    });
    let (addresses, networks) = (
        Vec::from_iter(addresses.into_iter().flatten()),
        BTreeSet::from([network]),
    );
    addresses
        .first()
        .ok_or("its Service has no address in status.loadBalancer.ingress yet")?;
    for address in &addresses {
        allocator
            .claim(name, *address, &networks)
            .map_err(|why| format!("cannot use {address}: {why}"))?;
        status
            .slots
            .extend(allocator.slots(*address, &networks, &before.assignment)?);
    }
    let (host, fault) = choose_host(allocator, health, key, object, backing, &addresses)?;
    let fault = fault.filter(|_| object.status.host.as_ref() == Some(&host));
    status.problem = fault.map(|why| format!("node {host} cannot serve it: {why}"));
    (status.host, status.pods) = (Some(host), backing.pods.clone());
    Ok(status)
}

/// The healthiest candidate, and its fault.
fn choose_host(
    allocator: &Allocator<'_>,
    health: &Health<'_>,
    key: &ObjectKey,
    object: &EgressService,
    backing: &Backing,
    addresses: &[IpAddr],
) -> Result<(NodeName, Option<String>), String> {
    let world = allocator.world;
    let graded = candidates(world, key, object, backing)
        .into_iter()
        .filter_map(|node| {
            let is_holder = object.status.host.as_ref() == Some(&node.name);
            let grades = addresses.iter().map(|&address| {
                health.grade(&Candidate {
                    node,
                    address,
                    is_holder,
                    peers: None,
                })
            });
            Some((grades.max()?, &node.name))
        });
    let ((_, fault), host) = graded.min_by_key(|((grade, _), _)| *grade).ok_or_else(|| {
        let local = backing.only_on.as_ref().map_or(
            "",
            |_| " with a ready endpoint (externalTrafficPolicy is Local)",
        );
        format!("no node{local} matches spec.nodeSelector and lacks the label {EXCLUDED}")
    })?;
    let fault = fault.or_else(|| {
        addresses.iter().find_map(|address| {
            let Service::InUse(why) = allocator.observed?.service(host, *address)? else {
                return None;
            };
            Some(why.clone())
        })
    });
    Ok((host.clone(), fault))
}

/// The labels that differ from the recorded hosts: whether to add it, the node and the label. Removals come first.
#[must_use]
pub fn label_changes(world: &World) -> Vec<(bool, &NodeName, String)> {
    let requests = world
        .egress_requests
        .iter()
        .filter(|(name, _)| is_service(name));
    let wanted = BTreeSet::from_iter(requests.filter_map(|(name, request)| {
        Some((
            &world.nodes.get(request.exits().next()?.node)?.name,
            label(name),
        ))
    }));
    let labels = world
        .nodes
        .values()
        .flat_map(|node| node.labels.keys().map(|key| (&node.name, key)));
    let actual = BTreeSet::from_iter(
        labels
            .filter(|(_, key)| key.starts_with(LABEL_PREFIX))
            .map(|(node, key)| (node, key.clone())),
    );
    let changes = actual.difference(&wanted).chain(wanted.difference(&actual));
    changes
        .map(|change| (wanted.contains(change), change.0, change.1.clone()))
        .collect()
}
