//! Follows which version of each policy's names is in force, and how long a new version may wait for its addresses. No I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use model::ObjectKey;
use plan_policy::dns::{Group, Target};
use tokio::time::Instant;

use super::addresses::policy;

/// A change must take effect even if no resolver responds. This is enough for 1,000 names at 400 ms each.
pub(super) const MAX_WAIT: Duration = Duration::from_secs(15);

#[derive(Debug, Default)]
pub(super) struct Versions {
    planned: Vec<Arc<Group>>,
    /// The groups whose ACLs are in the Northbound database.
    applied: Vec<Arc<Group>>,
    /// When each namespace began to wait. Only a write ends that, so further edits cannot prolong it.
    since: BTreeMap<String, Instant>,
    /// The names that each cluster-scoped policy has had in the Northbound database.
    established: BTreeSet<(ObjectKey, String)>,
}

fn identity(target: &Target) -> (ObjectKey, String) {
    (target.policy.clone(), target.pattern.to_string())
}

impl Versions {
    pub(super) fn plan(&mut self, groups: Vec<Arc<Group>>) {
        self.planned = groups;
    }

    /// The groups that learn addresses: the planned ones, then the applied ones that have other names.
    pub(super) fn learning(&self) -> Vec<Arc<Group>> {
        let is_planned = |id| self.planned.iter().any(|new| new.targets.contains_key(id));
        let replaced = self
            .applied
            .iter()
            .filter(|old| !self.planned.contains(old) && !old.targets.keys().all(is_planned));
        self.planned.iter().chain(replaced).cloned().collect()
    }

    /// Whether a policy may wait for this name. All policies wait with a cluster-scoped one, so that waits only for a new name.
    /// Otherwise a tenant could start a wait at any time, by changing which of its pods are selected.
    pub(super) fn may_wait_for(&self, target: &Target) -> bool {
        !self.established.contains(&identity(target))
    }

    /// Takes the namespaces that have a reason to wait, and returns those that still may.
    pub(super) fn wait(
        &mut self,
        mut namespaces: BTreeSet<String>,
        now: Instant,
    ) -> BTreeSet<String> {
        namespaces.retain(|name| now < *self.since.entry(name.clone()).or_insert(now) + MAX_WAIT);
        namespaces
    }

    /// A postponed policy keeps its rows, and therefore its groups.
    pub(super) fn apply(&mut self, is_postponed: &dyn Fn(&ObjectKey) -> bool) {
        let waits = |group: &Arc<Group>| policy(group).is_some_and(is_postponed);
        self.applied.retain(waits);
        let written = self.planned.iter().filter(|group| !waits(group));
        self.applied.extend(written.cloned());
        let targets = self.applied.iter().flat_map(|group| group.targets.values());
        let of_cluster = targets.filter(|target| target.policy.namespace.is_empty());
        self.established.extend(of_cluster.map(identity));
        let planned = &self.planned;
        self.since.retain(|namespace, _| {
            let mut policies = planned.iter().filter_map(|group| policy(group));
            policies.any(|key| key.namespace == *namespace && is_postponed(key))
        });
    }

    pub(super) fn applied_ports(&self) -> BTreeSet<String> {
        let ports = self.applied.iter().flat_map(|group| &group.ports);
        ports.cloned().collect()
    }
}
