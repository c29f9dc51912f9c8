//! Follows the nodes and Services, and finds the Services whose VIPs for other nodes must be planned again.

use std::collections::BTreeSet;
use std::sync::Arc;

use kube_edge::Cache;
use model::ObjectKey;
use plan_services::{Frontend, NodePorts, Service};

use crate::node::Underlay;
use crate::used::{Used, User};

#[derive(Default)]
pub(crate) struct Tracker {
    pub(crate) ports: NodePorts,
    underlay: Arc<Underlay>,
    /// That of the Services in `ports`.
    revision: Option<u64>,
    /// The contents of [`NodePorts::first_use`].
    used: Used,
}

impl Tracker {
    /// The result includes `dependents` if a node port or host port may have changed.
    pub(crate) fn update(
        &mut self,
        underlay: Arc<Underlay>,
        services: &Cache<Service>,
        dependents: &BTreeSet<ObjectKey>,
    ) -> BTreeSet<ObjectKey> {
        let has_other_nodes = !Arc::ptr_eq(&underlay, &self.underlay);
        if has_other_nodes {
            *self = Self {
                ports: NodePorts::new(&underlay.nodes),
                underlay,
                revision: None,
                used: std::mem::take(&mut self.used),
            };
            self.ports.first_use = Some(self.used.frontends().collect());
            self.ports.vrfs_use_host_routes = self.underlay.vrfs_use_host_routes;
            self.ports.restricted.clone_from(&self.underlay.restricted);
        }
        let revision = services.revision();
        if self.revision.replace(revision) == Some(revision) {
            return BTreeSet::new();
        }
        services.with(|all| {
            let all = all.iter().map(|(key, entry)| (key, &entry.value));
            let before = self.ports.revision();
            let mut affected = self.ports.set_services(all.clone());
            if has_other_nodes || before != self.ports.revision() {
                affected.extend(dependents.iter().cloned());
            }
            let listening = all.filter(|(_, service)| {
                has_other_nodes && service.ports.iter().any(|port| port.node_port.is_some())
            });
            affected.extend(listening.map(|(key, _)| key.clone()));
            affected
        })
    }

    /// Adds frontends that pods use, and returns the Services that gain or lose a VIP.
    pub(crate) fn note_use(
        &mut self,
        frontends: impl IntoIterator<Item = (Frontend, User)>,
    ) -> BTreeSet<ObjectKey> {
        let mut changed = Vec::new();
        for (frontend, user) in frontends {
            let is_deferred = self
                .ports
                .owner(&frontend)
                .is_some_and(|key| self.ports.is_excess(key));
            let used = self.ports.first_use.get_or_insert_default();
            if is_deferred && used.insert(frontend) {
                let replaced = self.used.add(user, frontend);
                changed.extend(replaced.filter(|old| used.remove(old)));
                changed.push(frontend);
            }
        }
        changed
            .iter()
            .filter_map(|frontend| self.ports.owner(frontend))
            .cloned()
            .collect()
    }
}
