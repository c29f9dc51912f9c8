//! The inputs that the agent's components take from a snapshot.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::NetworkName;
use model::encryption::Step;
use plan_node::probing::TunnelProbes;
use plan_node::{Plan, Snapshot, Unbuilt, encryption};
use settings::Encryption;

use super::World;
use crate::fast_path::scope::Scope;
use crate::originated::site::Site;

impl World {
    pub(super) fn has_address_reuse(&self, snapshot: &Snapshot) -> bool {
        self.nodes.with(|all| {
            let own = snapshot.node.as_ref().map(|node| &node.name);
            all.values()
                .any(|entry| entry.value.reuses_addresses() && Some(&entry.value.node.name) != own)
        })
    }

    pub(super) fn tunnel_probes(
        &self,
        snapshot: &Snapshot,
        unbuilt: &BTreeMap<NetworkName, Unbuilt>,
    ) -> Option<Arc<TunnelProbes>> {
        (self.settings.ovn.topology == settings::OvnTopology::Build)
            .then(|| TunnelProbes::of(snapshot, |name| !unbuilt.contains_key(name)))?
            .map(Arc::new)
    }

    pub(super) fn egress_site(&self, snapshot: &Snapshot) -> Option<Arc<plan_egress::Site>> {
        (self.settings.pod_network.cni && !snapshot.awaits_lists())
            .then(|| plan_egress::Site::of(snapshot))?
            .map(Arc::new)
    }

    pub(super) fn encryption(&self, snapshot: &Snapshot) -> Option<Arc<encryption::Site>> {
        if !Encryption::is_possible(&self.settings) {
            return None;
        }
        let is_wanted = self.settings.encryption != Encryption::None;
        let mut site = self.nodes.with(|all| {
            let nodes = all.values().map(|entry| {
                (
                    &*entry.value.node,
                    &*entry.value.addresses,
                    &entry.value.encryption,
                )
            });
            // Most clusters do not encrypt, and should not pay for a list of peers.
            let is_used = is_wanted
                || nodes
                    .clone()
                    .any(|(.., state)| state.step > Step::Off || state.is_wanted);
            encryption::Site::of(
                snapshot,
                &Vec::from_iter(nodes.filter(|(node, ..)| is_used || node.name == self.node)),
            )
        })?;
        (site.is_wanted, site.rotation) = (is_wanted, self.own()?.rotation);
        site.node_ports = self
            .settings
            .paths
            .node_port_range
            .unwrap_or((30_000, 32_767));
        Some(Arc::new(site))
    }

    pub(super) fn originated(
        &self,
        snapshot: &Snapshot,
        encryption: Option<&encryption::Site>,
    ) -> Option<Arc<Site>> {
        if self.adopt.is_some() || snapshot.awaits_lists() || !self.nodes.ready() {
            return None;
        }
        let requests = self.networks.originated()?;
        let is_encrypted = encryption.is_some_and(encryption::Site::is_active);
        let site = self.nodes.with(|all| {
            let labels = |name: &model::NodeName| {
                let entry = all.get(&model::ObjectKey::new("", name.as_str()))?;
                Some(&entry.value.node.labels)
            };
            Site::of(snapshot, &requests, labels, is_encrypted)
        });
        site.map(Arc::new)
    }

    /// The fast path would bypass encryption, so it waits until that is known to be off.
    pub(super) fn fast_path(
        &self,
        snapshot: &Snapshot,
        plan: &Plan,
        site: Option<&encryption::Site>,
    ) -> Option<Arc<Scope>> {
        let is_clear =
            !Encryption::is_possible(&self.settings) || site.is_some_and(|site| !site.is_active());
        Scope::of(snapshot, plan).filter(|_| is_clear).map(Arc::new)
    }

    pub(super) fn pod_networks(&self, snapshot: &Snapshot) -> Option<Arc<pod_network::Networks>> {
        // Policies and Services must not be planned without networks whose pods are running.
        if !self.settings.pod_network.is_enabled() || snapshot.awaits_lists() {
            return None;
        }
        crate::pod_network::networks(snapshot, self.networks.primary()?).map(Arc::new)
    }
}
