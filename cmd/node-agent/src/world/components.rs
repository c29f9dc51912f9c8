//! The inputs that the agent's components take from a snapshot.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::NetworkName;
use plan_node::probing::TunnelProbes;
use plan_node::{Snapshot, Unbuilt};

use super::World;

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

    pub(super) fn pod_networks(&self, snapshot: &Snapshot) -> Option<Arc<pod_network::Networks>> {
        // Policies and Services must not be planned without networks whose pods are running.
        if !self.settings.pod_network.is_enabled() || snapshot.awaits_lists() {
            return None;
        }
        crate::pod_network::networks(snapshot, self.networks.primary()?).map(Arc::new)
    }
}
