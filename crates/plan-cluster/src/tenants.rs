//! Limits what a UserDefinedNetwork may do, before the other planners treat it as a ClusterUserDefinedNetwork.
//!
//! A network that has a NetworkAttachmentDefinition keeps its ID and subnets. It is advertised only while its namespace grants all
//! of its subnets.

use std::collections::BTreeMap;

use model::Prefix;
use model::intent::Condition;
use model::network::Topology;
use model::user_network::tenant::{self, ADVERTISED_SUBNETS, Grant};
use model::user_network::{Attachment, ClusterUserDefinedNetwork, TRANSIT_SUBNETS, UserNetwork};

use crate::attachments::{NAME_LABEL, PRIMARY_LABEL, SYNC_ERROR, primary_of};
use crate::suitable;
use crate::user_networks::Owners;
use crate::world::World;

/// The condition of a network whose namespace has a grant.
pub const GRANTED: &str = "AdvertisementAllowed";
/// OVN-Kubernetes' condition for the nodes' subnets.
pub const ALLOCATED: &str = "NetworkAllocationSucceeded";
/// With the longest names, the subnets of this many networks still fit into a Node's annotations.
const MAX_NETWORKS: usize = 500;

type Refusal = (&'static str, String);

/// How many UserDefinedNetworks may exist. At least half of the usable IDs stay with the administrator.
#[must_use]
pub fn limit(masquerade_subnets: &[Prefix]) -> usize {
    let ids = masquerade_subnets.iter().map(|subnet| {
        subnet
            .subnet_count(subnet.family().host_len())
            .saturating_sub(12)
            / 2
    });
    let half = ids.min().and_then(|ids| usize::try_from(ids / 2).ok());
    half.map_or(MAX_NETWORKS, |half| half.min(MAX_NETWORKS))
}

/// Rewrites the user-defined networks of the world to what they are allowed.
pub fn admit(world: &mut World, limit: usize) {
    refuse_added_cluster_subnets(world);
    let mut tenants = Vec::from_iter(
        world
            .cudns
            .values()
            .filter(|udn| udn.namespace().is_some())
            .cloned(),
    );
    tenants.sort_by_key(|udn| udn.created);
    let running = running(world);
    let mut admitted = BTreeMap::new();
    for mut udn in tenants {
        let key = tenant::key_of(&udn.name);
        // A manifest lacks the label that the API server adds.
        if let Some(namespace) = world.namespaces.get_mut(&key.namespace) {
            namespace.labels.insert(
                "kubernetes.io/metadata.name".to_owned(),
                key.namespace.clone(),
            );
        }
        let Ok(network) = &mut udn.network else {
            continue;
        };
        if let Some(in_force) = running.get(&udn.name) {
            refuse_added_subnets(world, &key.namespace, network, in_force);
        } else {
            let is_full = running.len() + admitted.len() >= limit;
            let refusal = unusable(world, &key.namespace, network)
                .or_else(|| Some((SYNC_ERROR, occupied(world, &key.namespace, &admitted)?)))
                .or_else(|| is_full.then(|| ("TooManyNetworks", format!(
                    "the cluster has reached its limit of {limit} UserDefinedNetworks, which depends on the masquerade subnets; delete one, or use a ClusterUserDefinedNetwork"
                ))));
            if let Some((reason, why)) = refusal {
                world.refused_tenants.insert(udn.name.clone(), reason);
                udn.network = Err(why);
            } else {
                admitted.insert(key.namespace, key.name);
            }
        }
        apply_grant(world, &mut udn);
        world.cudns.insert(udn.name.clone(), udn);
    }
}

/// The NetworkAttachmentDefinition of each UserDefinedNetwork that has one.
fn running(world: &World) -> BTreeMap<String, Attachment> {
    let owners = Owners::of(world);
    let owned = world.attachments.values().filter_map(|attachment| {
        let udn = owners
            .of_object(attachment)
            .filter(|udn| udn.namespace().is_some())?;
        Some((udn.name.clone(), attachment.clone()))
    });
    owned.collect()
}

/// Refuses the unusable subnets that were added to a running ClusterUserDefinedNetwork, so that no node routes them.
fn refuse_added_cluster_subnets(world: &mut World) {
    let owners = Owners::of(world);
    let mut running = BTreeMap::<_, Vec<_>>::new();
    for attachment in world.attachments.values() {
        if let Some((cudn, described)) = owners
            .of_object(attachment)
            .zip(attachment.described.as_ref())
            && cudn.namespace().is_none()
        {
            running
                .entry(cudn.name.clone())
                .or_default()
                .extend(described.subnets.iter().copied());
        }
    }
    for (name, in_force) in running {
        let Some(Ok(mut network)) = world.cudns.get(&name).map(|cudn| cudn.network.clone()) else {
            continue;
        };
        for subnet in std::mem::take(&mut network.subnets) {
            let refusal = || {
                suitable::subnets(
                    world,
                    &UserNetwork {
                        subnets: vec![subnet],
                        ..network.clone()
                    },
                )
            };
            match (!in_force.contains(&subnet)).then(refusal).flatten() {
                Some(why) => network.refused.push(why),
                None => network.subnets.push(subnet),
            }
        }
        if let Some(cudn) = world
            .cudns
            .get_mut(&name)
            .filter(|_| !network.subnets.is_empty())
        {
            cudn.network = Ok(network);
        }
    }
}

fn refuse_added_subnets(
    world: &World,
    namespace: &str,
    network: &mut UserNetwork,
    attachment: &Attachment,
) {
    let described = attachment.described.as_ref();
    let in_force = described.map_or(&[][..], |network| &network.subnets);
    let is_routed = !attachment.advertisements().is_empty()
        || described.is_some_and(|network| network.transport.transport().no_overlay().is_some());
    for subnet in std::mem::take(&mut network.subnets) {
        let cidr = subnet.cidr;
        let refusal = if in_force.contains(&subnet) {
            None
        } else if is_routed && granted(world, namespace).is_none() {
            Some(format!(
                "subnet {cidr} cannot be added while the network is routed without annotation {ADVERTISED_SUBNETS}"
            ))
        } else if described.is_some()
            && in_force
                .iter()
                .all(|old| old.cidr.family() != cidr.family())
        {
            Some(format!(
                "subnet {cidr} adds an IP family; recreate the network for that"
            ))
        } else {
            let alone = UserNetwork {
                subnets: vec![subnet],
                refused: Vec::new(),
                mtu: None,
                ..network.clone()
            };
            unusable(world, namespace, &alone).map(|(_, why)| why)
        };
        match refusal {
            Some(why) => network.refused.push(why),
            None => network.subnets.push(subnet),
        }
    }
}

fn granted<'a>(world: &'a World, namespace: &str) -> Option<&'a [Prefix]> {
    let grant = world.namespaces.get(namespace)?.grant.as_ref()?;
    grant.subnets.as_deref().ok()
}

fn missing_family(world: &World, network: &UserNetwork) -> Option<String> {
    let (families, joins) = (
        world.default_network()?.families(),
        network.join_subnets_in_force(),
    );
    network
        .subnets
        .iter()
        .map(|subnet| subnet.cidr)
        .find_map(|subnet| {
            if !families.contains(&subnet.family()) {
                return Some(format!(
                    "subnet {subnet} has an IP family that the cluster lacks"
                ));
            }
            joins
                .iter()
                .all(|join| join.family() != subnet.family())
                .then(|| format!("joinSubnets lacks the IP family of subnet {subnet}"))
        })
}

fn unusable(world: &World, namespace: &str, network: &UserNetwork) -> Option<Refusal> {
    if !network.primary {
        return Some((
            "NetworkNotSupported",
            "role is Secondary, but pods cannot join secondary networks; allowed: Primary"
                .to_owned(),
        ));
    }
    if let Some(why) = network
        .refused
        .first()
        .cloned()
        .or_else(|| too_small(network))
        .or_else(|| missing_family(world, network))
        .or_else(|| model::user_network::layer2::unsupported(network))
    {
        return Some(("NetworkNotSupported", why));
    }
    if let Some(why) = suitable::subnets(world, network).or_else(|| special(network)) {
        return Some(("SubnetsInUse", why));
    }
    if let Some(why) = suitable::mtu(world, network, &network.transport.transport().into()) {
        return Some(("MTUTooLarge", why));
    }
    Some((
        "SubnetsNotGranted",
        outside(network, granted(world, namespace)?)?,
    ))
}

fn too_small(network: &UserNetwork) -> Option<String> {
    network.subnets.iter().find_map(|subnet| {
        let (length, longest) = (subnet.host_len, subnet.cidr.family().host_len() - 3);
        (length > longest).then(|| {
            format!(
                "subnet {}: a /{length} has no room for pods; allowed: /{longest} or shorter",
                subnet.cidr
            )
        })
    })
}

/// A subnet that the host cannot put on the management port without side effects, or that OVN uses between nodes.
fn special(network: &UserNetwork) -> Option<String> {
    let ranges = [
        "0.0.0.0/8",
        "127.0.0.0/8",
        "169.254.0.0/16",
        "224.0.0.0/4",
        "::/8",
        "fe80::/10",
        "ff00::/8",
    ];
    ranges.iter().chain(&TRANSIT_SUBNETS).find_map(|range| {
        let range: Prefix = range.parse().ok()?;
        let subnet = network.subnets.iter().find(|subnet| subnet.cidr.overlaps(&range))?.cidr;
        Some(format!("spec subnets {subnet} overlaps the reserved range {range}; allowed: a unicast range that the cluster does not use"))
    })
}

fn outside(network: &UserNetwork, granted: &[Prefix]) -> Option<String> {
    let subnet = network
        .subnets
        .iter()
        .find(|subnet| !granted.iter().any(|range| range.contains(&subnet.cidr)))?
        .cidr;
    let allowed = Vec::from_iter(granted.iter().map(ToString::to_string)).join(", ");
    Some(format!(
        "subnet {subnet} is outside the namespace's annotation {ADVERTISED_SUBNETS}; allowed: within {allowed}"
    ))
}

/// Why a namespace cannot get a new primary network. A ClusterUserDefinedNetwork takes precedence.
fn occupied(world: &World, name: &str, admitted: &BTreeMap<String, String>) -> Option<String> {
    let Some(namespace) = world
        .namespaces
        .get(name)
        .filter(|namespace| namespace.labels.contains_key(PRIMARY_LABEL))
    else {
        return Some(format!(
            "namespace {name} lacks label {PRIMARY_LABEL}; to use a primary user-defined network, create the namespace with this label"
        ));
    };
    let selects = |cudn: &&ClusterUserDefinedNetwork| {
        cudn.namespace().is_none()
            && cudn.selects(namespace)
            && cudn.network.as_ref().is_ok_and(|network| network.primary)
    };
    let other = primary_of(world, name, &BTreeMap::new())
        .or_else(|| admitted.get(name).cloned())
        .or_else(|| Some(world.cudns.values().find(selects)?.name.clone()))?;
    Some(format!(
        "primary network already exist in namespace {name:?}: {other:?}"
    ))
}

/// The namespace's grant, or why it does not apply.
fn grant<'a>(
    world: &'a World,
    udn: &ClusterUserDefinedNetwork,
) -> Option<Result<&'a Grant, String>> {
    let (name, network) = (udn.namespace()?, udn.network.as_ref().ok()?);
    let grant = world.namespaces.get(name)?.grant.as_ref()?;
    Some(match &grant.subnets {
        Err(why) => Err(format!("namespace {name}: {why}")),
        Ok(_) if network.topology == Topology::Layer2 => Err(
            "spec.topology is Layer2; allowed for an advertised UserDefinedNetwork: Layer3"
                .to_owned(),
        ),
        Ok(granted) => outside(network, granted).map_or(Ok(grant), Err),
    })
}

/// A granted network takes the labels and the transport of its namespace.
fn apply_grant(world: &World, udn: &mut ClusterUserDefinedNetwork) {
    let namespace = udn.namespace().and_then(|name| world.namespaces.get(name));
    if let (Some(Ok(grant)), Some(namespace)) = (grant(world, udn), namespace) {
        udn.labels.clone_from(&namespace.labels);
        udn.labels.remove(NAME_LABEL);
        udn.annotations
            .insert(ADVERTISED_SUBNETS.to_owned(), String::new());
        udn.annotated.clone_from(&grant.transport);
    }
}

/// The conditions that only a UserDefinedNetwork has.
pub fn conditions(
    world: &World,
    udn: &ClusterUserDefinedNetwork,
) -> impl Iterator<Item = Condition> {
    let condition = |kind: &'static str, failure: &str, result: Result<&str, String>| {
        Condition {
            kind,
            status: result.is_ok(),
            reason: if result.is_ok() { kind } else { failure }.to_owned(),
            message: result.map_or_else(|why| why, str::to_owned),
        }
        .fitted()
    };
    let granted = grant(world, udn).map(|grant| {
        condition(
            GRANTED,
            "SubnetsNotGranted",
            grant.map(|_| "RouteAdvertisements select the network by the labels of its namespace"),
        )
    });
    let network = world
        .networks
        .get(&udn.network_name())
        .filter(|_| udn.namespace().is_some());
    let allocated = network.map(|network| {
        let waiting = world.nodes.values().find(|node| {
            network.topology == Topology::Layer3 && world.subnets(node, &network.name).is_none()
        });
        let why = waiting.map(|node| {
            format!(
                "node {} has no subnet; if none is left, add one to spec.layer3.subnets",
                node.name
            )
        });
        condition(
            ALLOCATED,
            "NodeSubnetMissing",
            why.map_or(Ok("all nodes have their subnets"), Err),
        )
    });
    granted.into_iter().chain(allocated)
}
