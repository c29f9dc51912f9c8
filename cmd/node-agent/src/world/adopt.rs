//! The planning task's part in adopt mode, in which OVN-Kubernetes builds all networks.
//! In: declared networks, annotations, and existing rows. Out: the networks to plan for, and the state machine's outcome.
//! Invariant: a network that nobody requests and that has no rows is neither planned nor reported.
//! Not here: the state machine (`plan_node::adopt`), and its observations (`crate::adopt`).

use std::collections::BTreeSet;

use model::nb::RowKey;
use model::{Network, NetworkName, NodeName, Problem};
use plan_node::adopt::Overlays;
use plan_node::{Declared, Facts, Memory, Snapshot, Undeclared};

use super::{Outcome, World};
use crate::adopt::{Controller, Objects};

impl World {
    /// What RouteAdvertisements ask of overlays; `None` until they and the Nodes have been listed.
    pub(super) fn overlays(&self) -> Option<Overlays> {
        let in_force = self.nodes.ready().then(|| self.advertised_overlays())?;
        self.networks.overlays(&in_force)
    }

    /// The overlays that the own Node says are advertised.
    fn advertised_overlays(&self) -> Vec<NetworkName> {
        let said = self.own().map(|own| own.node.advertised_overlays.clone());
        said.unwrap_or_default()
    }

    /// Completes the facts with OVN-Kubernetes' own settings. Does nothing in build mode.
    pub(super) fn discover(&self, memory: &mut Memory, facts: &mut Facts) {
        if self.adopt.is_some() {
            let rows =
                (self.north).with_replica(|replica| ovn::north::discover(replica, &self.node));
            let rows = rows.and_then(Result::ok);
            memory.discover(facts, &self.settings.explicit, rows.as_ref());
        }
    }

    /// Uses OVN-Kubernetes' external bridge. Its own `[gateway] interface` may name a NIC, so a copy of that key is no guide.
    pub(super) fn discover_bridge(&self, memory: &mut Memory) {
        let own = self.own().filter(|_| self.adopt.is_some());
        if let Some(bridge) = own.and_then(|own| own.bridge)
            && bridge != memory.bridge()
        {
            tracing::info!(bridge, "using OVN-Kubernetes' external bridge");
            memory.set_bridge(bridge);
        }
    }

    /// The nodes that the cluster-manager has marked as silent. Build mode ignores the mark.
    pub(super) fn silent_nodes(&self) -> BTreeSet<NodeName> {
        self.nodes.with(|all| {
            let nodes = all.values().map(|entry| &entry.value);
            let silent = nodes.filter(|entry| entry.is_silent && self.adopt.is_some());
            silent.map(|entry| entry.node.name.clone()).collect()
        })
    }

    /// Advances the state machine; `None` in build mode.
    pub(super) fn plan_adopted(
        &mut self,
        snapshot: &Snapshot,
        overlays: Overlays,
    ) -> Option<Outcome> {
        let controller = self.adopt.as_mut()?;
        let configuration = self.configuration.config();
        let objects = Objects {
            nodes: &self.nodes,
            asked: self.networks.asked().unwrap_or_default(),
            overlays,
            settings: &configuration.settings,
        };
        let output = controller.advance(snapshot, objects);
        Some(Outcome {
            evpn: None,
            plan: output.plan,
            violations: output.violations,
            unbuilt: output.unbuilt,
            again: Some(output.again),
        })
    }

    /// The networks to plan for: the default network as now configured, and the user-defined networks that are requested or are being
    /// rolled back. Also returns what is unknown about others, and whether the default network is known.
    pub(super) fn adopted_networks(
        &self,
        controller: &Controller,
        declared: &Declared,
        overlays: Option<&Overlays>,
    ) -> (Vec<Network>, Undeclared, bool) {
        let default = Network {
            advertised: declared.default_network.unwrap_or_default(),
            ..self.configuration.config().default_network()
        };
        let asked = self.networks.asked();
        let owners = self.north.with_replica(ovn::north::owners);
        let owners = owners.and_then(Result::ok);
        let has_begun = |name: &NetworkName| controller.has_begun(name);
        let known = declared.default_network.is_some() && overlays.is_some();
        let none = Overlays::default();
        let overlays = overlays.unwrap_or(&none);
        let of_users = plan_node::adopt::networks(
            declared,
            asked.as_ref(),
            overlays,
            owners.as_ref(),
            has_begun,
        );
        let (of_users, undeclared) = of_users;
        let all = std::iter::once(default).chain(of_users).collect();
        (all, undeclared, known)
    }

    /// Beside OVN-Kubernetes: what is followed of its Northbound database hangs on the networks.
    pub(super) fn follow(&self, networks: &[Network], undeclared: &Undeclared) {
        if self.adopt.is_none() {
            return;
        }
        // Also of those that wait, and are as they were.
        let names = networks.iter().map(|network| &network.name);
        let names: BTreeSet<&NetworkName> = names.chain(undeclared.waiting.keys()).collect();
        // `networks` has the configuration file's cluster subnets, which need not be those of OVN-Kubernetes' SNAT rows.
        let rows = (self.north).with_replica(|replica| ovn::north::discover(replica, &self.node));
        let routed = rows.and_then(Result::ok).unwrap_or_default().routed;
        let keys = names.into_iter();
        let keys = keys.flat_map(|name| {
            let network = networks.iter().filter(|network| network.name == *name);
            let subnets: Vec<_> = network
                .flat_map(Network::prefixes)
                .chain(routed.iter().copied())
                .collect();
            let mut keys = plan_node::adopt::north::keys(name, &self.node);
            keys.extend(plan_node::adopt::direct::keys(name, &subnets, &self.node));
            keys
        });
        let keys: Vec<RowKey> = keys.collect();
        self.north
            .set_conditions(ovn::north::conditions_beside(&keys));
    }

    /// What objects say and is not believed; beside OVN-Kubernetes that is between it and them.
    pub(super) fn ignored<'a>(
        &self,
        declared: &'a Declared,
    ) -> impl Iterator<Item = &'a Problem> + use<'a> {
        let is_ours = self.adopt.is_none();
        declared.ignored.iter().filter(move |_| is_ours)
    }

    /// Whether anybody wants to know of trouble with a network: beside OVN-Kubernetes, which builds them all, of those alone that are
    /// to be led past the tunnels, or are.
    pub(super) fn is_told_of(&self, name: &NetworkName, snapshot: &Snapshot) -> bool {
        let is_asked = || {
            let asked = self.networks.asked();
            asked.is_some_and(|asked| asked.contains_key(name))
        };
        self.adopt.is_none() || snapshot.networks.contains_key(name) || is_asked()
    }
}
