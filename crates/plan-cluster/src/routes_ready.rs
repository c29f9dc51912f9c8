//! The condition `RoutesReady` of ClusterUserDefinedNetworks and RouteAdvertisements.
//! In: the world, the nodes and their reports. Out: which objects have the condition, and what it says.
//! Invariant: True only if every node of the network has a current, complete report. Not here: time, writes.

mod network;
pub mod pacing;
mod report;

use std::collections::{BTreeMap, BTreeSet};

use model::intent::{Condition, REPORTS_MISSING};
use model::user_network::{ClusterUserDefinedNetwork, UserTransport};
use model::{LabelSelector, NetworkName};

use crate::advertise::Plan;
use crate::cluster::Cluster;
use crate::world::World;
pub use network::{Evaluator, Member};
pub use report::{Fault, Peers, Report, Routes};

/// The condition's type, and its reason if it is True.
pub const CONDITION: &str = "RoutesReady";
/// A node lacks a route to another node's subnet.
pub const ROUTE_MISSING: &str = "RouteMissing";
/// Probes between two nodes fail.
pub const PEERS_UNREACHABLE: &str = "PeersUnreachable";
/// A node has not set up the network as declared.
pub const NETWORK_NOT_BUILT: &str = "NetworkNotBuilt";
/// OVN does not process a node-agent's writes.
pub const OVN_NOT_APPLIED: &str = "OvnNotApplied";
/// On a RouteAdvertisements: the condition of a user-defined network is False.
const NETWORK_NOT_READY: &str = "NetworkNotReady";

/// A message names at most this many networks.
const NAMED: usize = 5;

/// An object that can have the condition. Networks sort first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Object {
    /// A ClusterUserDefinedNetwork.
    Network(String),
    /// A RouteAdvertisements.
    Advertisement(String),
}

/// The objects that have the condition, and which nodes count.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Targets {
    /// The no-overlay networks that each object's condition covers.
    pub objects: BTreeMap<Object, BTreeSet<NetworkName>>,
    /// The names of the ClusterUserDefinedNetworks, by network.
    names: BTreeMap<NetworkName, String>,
    /// OVN-Kubernetes decides which nodes get a subnet.
    is_adopt_mode: bool,
    /// Selects the nodes that get no subnet.
    exempt: Option<LabelSelector>,
}

impl Targets {
    /// Every no-overlay ClusterUserDefinedNetwork, and each RouteAdvertisements whose plan advertises no-overlay pods.
    #[must_use]
    pub fn new(world: &Cluster, plans: &BTreeMap<String, Plan>) -> Self {
        let cudns = world.cudns.values();
        let names: BTreeMap<NetworkName, String> = cudns
            // A MAC-VRF has no routes to node subnets.
            .filter(|cudn| !world.transport(cudn).is_bridged())
            .filter(|cudn| is_no_overlay(world, cudn))
            .map(|cudn| (cudn.network_name(), cudn.name.clone()))
            .collect();
        let mut objects = BTreeMap::new();
        for (network, name) in &names {
            objects.insert(Object::Network(name.clone()), [network.clone()].into());
        }
        let default = world.default_network();
        let default = default.filter(|network| network.transport.no_overlay().is_some());
        let counts = |network: &&NetworkName| {
            names.contains_key(*network) || default.is_some_and(|default| default.name == **network)
        };
        for (name, ra) in &world.ras {
            let has_pods = ra.as_ref().is_ok_and(|ra| ra.pod_network);
            let plan = plans.get(name).filter(|plan| has_pods && plan.accepted());
            let served = plan.and_then(|plan| plan.serves.as_ref());
            let served = served.into_iter().flatten();
            let networks: BTreeSet<NetworkName> = served.filter(counts).cloned().collect();
            if !networks.is_empty() {
                objects.insert(Object::Advertisement(name.clone()), networks);
            }
        }
        Self {
            objects,
            names,
            is_adopt_mode: world.beside,
            exempt: world.no_hostsubnet_nodes.clone(),
        }
    }

    /// Whether a node with these labels must have a subnet of every network.
    #[must_use]
    pub fn needs_subnets(&self, labels: &model::selector::Labels) -> bool {
        let is_exempt = self.exempt.as_ref().is_some_and(|s| s.matches(labels));
        !self.is_adopt_mode && !is_exempt
    }

    /// An object's condition from those of the networks, or `None` if the object has none.
    fn condition(
        &self,
        object: &Object,
        of_networks: &BTreeMap<NetworkName, Condition>,
    ) -> Option<Condition> {
        let networks = self.objects.get(object)?;
        match object {
            Object::Network(_) => of_networks.get(networks.first()?).cloned(),
            Object::Advertisement(_) => self.summary(networks, of_networks),
        }
    }

    /// Has the details of the default network only, so that it does not change with every condition of a user-defined one.
    fn summary(
        &self,
        networks: &BTreeSet<NetworkName>,
        of_networks: &BTreeMap<NetworkName, Condition>,
    ) -> Option<Condition> {
        let default = networks.get(&NetworkName::default_network());
        let default = default.and_then(|network| of_networks.get(network));
        let others: Vec<(&String, &Condition)> = (networks.iter())
            .filter_map(|network| self.names.get(network).zip(of_networks.get(network)))
            .collect();
        if others.is_empty() {
            return default.cloned();
        }
        let unready = others.iter().filter(|(_, condition)| !condition.status);
        let names: Vec<&str> = unready.map(|(name, _)| name.as_str()).collect();
        let ready = others.len() - names.len();
        let mut message = format!("{ready}/{} user-defined networks", others.len());
        if !names.is_empty() {
            let mut named: Vec<&str> = names.iter().copied().take(NAMED).collect();
            named.extend((names.len() > NAMED).then_some("..."));
            message = format!(
                "{message}; see {} {}",
                model::user_network::tenant::kind_of(&named.concat()),
                named.join(", ")
            );
        }
        if let Some(default) = default {
            message = format!("default network: {}; {message}", default.message);
        }
        let is_false = |condition: &Condition| condition.word() == "False";
        let reason = match default {
            Some(default) if is_false(default) => default.reason.as_str(),
            _ if others.iter().any(|(_, condition)| is_false(condition)) => NETWORK_NOT_READY,
            _ if !names.is_empty() => REPORTS_MISSING,
            Some(default) => default.reason.as_str(),
            None => CONDITION,
        };
        Some(condition(reason, message))
    }
}

/// A network whose spec has become unreadable keeps the transport that it runs with.
fn is_no_overlay(world: &World, cudn: &ClusterUserDefinedNetwork) -> bool {
    match &cudn.network {
        Ok(network) => matches!(network.transport, UserTransport::NoOverlay { .. }),
        Err(_) => (world.networks.get(&cudn.network_name()))
            .is_some_and(|network| network.transport.no_overlay().is_some()),
    }
}

/// The condition if the reports cannot be read.
#[must_use]
pub fn unknown(message: String) -> Condition {
    condition(REPORTS_MISSING, message)
}

fn condition(reason: &str, message: String) -> Condition {
    Condition {
        kind: CONDITION,
        status: reason == CONDITION,
        reason: reason.to_owned(),
        message,
    }
    .fitted()
}

#[cfg(test)]
mod tests;
