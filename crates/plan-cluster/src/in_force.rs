//! Build mode: replaces the requested transport of each network in the world with the one in force.
//!
//! The leader remembers what is in force. A new leader reads it from the NetworkAttachmentDefinitions. They can be one step behind,
//! which is safe, because nodes in adjacent steps reach each other.

use std::collections::BTreeMap;

use model::ObjectKey;
use model::network::{InForce, Topology, Transport};
use model::tunneling::{Original, Tunneling};
use model::user_network::attachment::{ROUTING, routing_of};
use model::user_network::{Attachment, UserTransport};

use crate::cluster::Cluster;
pub use crate::compat::in_force::*;
use crate::user_networks::Owners;
use crate::world::{Running, World};
use model::transport::NetworkTransport;

/// What is in force, by [`Running::uid`].
pub type Memory = BTreeMap<String, InForce>;

impl Cluster {
    /// Fills [`World::running`]. The default network's transport is already the one in force.
    pub fn apply_in_force(&mut self, default: &ObjectKey, memory: &Memory) {
        let world = &mut self.world;
        if world.beside {
            return;
        }
        if let Some(network) = world.default_network() {
            let stored = || Some(Tunneling::of(&world.attachments.get(default)?.annotations));
            let tunneling = memory.get("").map(|known| known.tunneling).or_else(stored);
            let in_force = InForce {
                transport: network.transport,
                tunneling: tunneling.unwrap_or_default(),
            };
            let running = Running {
                uid: String::new(),
                in_force,
                requested: None,
                is_attached: true,
            };
            world.running.insert(network.name.clone(), running);
        }
        let stored = stored(world);
        for cudn in world.cudns.values_mut() {
            let name = cudn.network_name();
            let can_change = self
                .transports
                .get(&cudn.name)
                .is_none_or(NetworkTransport::can_change);
            let network = cudn.network.as_mut().ok().filter(|_| can_change);
            let Some(network) = network.filter(|n| n.primary && n.topology == Topology::Layer3)
            else {
                continue;
            };
            let spec = network.transport.transport();
            let requested = cudn.annotated.clone().unwrap_or(Ok(network.transport));
            let requested = requested.ok().map(UserTransport::transport);
            let in_force = match stored.get(&cudn.uid) {
                Some((stored, _)) => *memory.get(&cudn.uid).unwrap_or(stored),
                // A network without a NetworkAttachmentDefinition has no pods.
                None => new(spec, requested.unwrap_or(spec)),
            };
            if in_force.transport != spec {
                network.transport = NetworkTransport::from(in_force.transport).in_ovn();
            }
            let uid = cudn.uid.clone();
            world.running.insert(
                name,
                Running {
                    uid,
                    in_force,
                    requested,
                    is_attached: stored.get(&cudn.uid).is_some_and(|(_, count)| *count > 0),
                },
            );
        }
    }
}

/// The memory for the next world.
#[must_use]
pub fn remember(world: &World) -> Memory {
    world
        .running
        .values()
        .map(|running| (running.uid.clone(), running.in_force))
        .collect()
}

fn new(spec: Transport, transport: Transport) -> InForce {
    let original = (transport != spec).then(|| Original::of(transport));
    InForce {
        transport,
        tunneling: Tunneling {
            step: None,
            original,
        },
    }
}

/// For each ClusterUserDefinedNetwork, what most of its objects record, and how many. Those that are being deleted are no longer updated.
fn stored(world: &World) -> BTreeMap<String, (InForce, usize)> {
    let owners = Owners::of(world);
    let mut votes: BTreeMap<&str, Vec<(InForce, usize)>> = BTreeMap::new();
    for attachment in world.attachments.values() {
        let cudn = owners.of_object(attachment);
        let Some((cudn, spec)) = cudn.and_then(|cudn| Some((cudn, cudn.network.as_ref().ok()?)))
        else {
            continue;
        };
        let (vote, weight) = (
            recorded(attachment, spec.transport),
            usize::from(!attachment.deleting),
        );
        let votes = votes.entry(&cudn.uid).or_default();
        match votes.iter_mut().find(|(other, _)| *other == vote) {
            Some((_, count)) => *count += weight,
            None => votes.push((vote, weight)),
        }
    }
    let winners = votes.into_iter().filter_map(|(uid, votes)| {
        Some((
            uid.to_owned(),
            votes.into_iter().max_by_key(|(_, count)| *count)?,
        ))
    });
    winners.collect()
}

fn recorded(attachment: &Attachment, spec: UserTransport) -> InForce {
    InForce {
        transport: changed_transport(attachment).unwrap_or(spec.transport()),
        tunneling: Tunneling::of(&attachment.annotations),
    }
}

/// The transport that a user-defined network's object records, if it may differ from the spec's.
#[must_use]
pub fn changed_transport(attachment: &Attachment) -> Option<Transport> {
    Tunneling::of(&attachment.annotations).original?;
    let mut transport = attachment.described.as_ref()?.transport;
    if let UserTransport::NoOverlay { routing, .. } = &mut transport {
        *routing = routing_of(attachment.annotations.get(ROUTING)?)?;
    }
    Some(transport.transport())
}
