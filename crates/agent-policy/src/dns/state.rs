//! What the DNS tasks and the policy loop share.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use model::ObjectKey;
use plan_policy::dns::Group;
use tokio::sync::watch::Sender;
use tokio::time::Instant;

use super::addresses::{Addresses, Needed};
use super::history::Seen;
use super::versions::Versions;

const FIRST_LOOKUP: std::time::Duration = std::time::Duration::from_secs(10);

/// OVN drops forged answers from these resolvers to these ports.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Guarded {
    pub(super) ports: BTreeSet<String>,
    pub(super) resolvers: BTreeSet<IpAddr>,
}

impl Guarded {
    pub(super) fn covers(&self, port: &str, resolver: IpAddr) -> bool {
        self.ports.contains(port) && self.resolvers.contains(&resolver)
    }

    pub(super) fn common(&self, other: &Self) -> Self {
        Self {
            ports: &self.ports & &other.ports,
            resolvers: &self.resolvers & &other.resolvers,
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct State {
    /// The resolvers' Services and further addresses.
    pub(crate) configured: OnceLock<(BTreeSet<ObjectKey>, BTreeSet<IpAddr>)>,
    /// The groups that learn addresses. `None` until the first plan.
    pub(super) groups: Sender<Option<Vec<Arc<Group>>>>,
    /// `None` until their Services are listed.
    pub(super) resolvers: Sender<Option<BTreeSet<IpAddr>>>,
    /// The resolvers that the node asks itself.
    pub(super) servers: Sender<Option<Vec<SocketAddr>>>,
    /// The ports that may have connections.
    pub(super) running: Sender<BTreeSet<String>>,
    versions: Mutex<Versions>,
    /// The ports of `groups` whose ACLs are in the Northbound database.
    pub(super) written: Sender<BTreeSet<String>>,
    pub(super) guarded: Sender<Guarded>,
    /// It notifies if there is something to write.
    pub(super) addresses: Sender<Addresses>,
    /// The revision of `addresses` that OVN has installed.
    pub(super) installed: Sender<u64>,
    /// The pods' devices that need not wait for their hook any longer.
    pub(super) settled: Sender<BTreeSet<String>>,
    pub(crate) misses_lookups: Sender<bool>,
}

/// Notifies only if the value changes.
pub(super) fn publish<T: PartialEq>(sender: &Sender<T>, value: T) {
    sender.send_if_modified(|now| std::mem::replace(now, value) != *now);
}

impl State {
    fn versions(&self) -> MutexGuard<'_, Versions> {
        self.versions.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn update_groups(&self, groups: Vec<Arc<Group>>) {
        if self.groups.borrow().as_ref() != Some(&groups) {
            self.addresses
                .send_modify(|addresses| addresses.set_targets(&groups, Instant::now()));
            self.groups.send_replace(Some(groups));
        }
    }

    /// Takes the groups of a plan. Returns the namespaces whose ACLs must wait, because their running pods would lose
    /// addresses that are still on their way into the sets. Cluster-scoped policies have the empty one.
    pub(crate) fn set_groups(&self, groups: Vec<Arc<Group>>) -> BTreeSet<String> {
        let mut versions = self.versions();
        versions.plan(groups);
        self.update_groups(versions.learning());
        let (all, running) = (self.addresses.borrow(), self.running.borrow());
        let unready = all.unready.keys().filter_map(|id| all.names.get(id));
        let affected = unready.filter(|name| {
            versions.may_wait_for(&name.target) && !running.is_disjoint(&name.group.ports)
        });
        let namespaces = affected.map(|name| name.target.policy.namespace.clone());
        let namespaces = namespaces.collect();
        versions.wait(namespaces, Instant::now())
    }

    /// Call it after each write of the policies.
    pub(crate) fn set_written(&self, is_postponed: impl Fn(&ObjectKey) -> bool) {
        let mut versions = self.versions();
        versions.apply(&is_postponed);
        self.update_groups(versions.learning());
        self.addresses.send_if_modified(|all| {
            let waits = |id: &String| {
                all.names
                    .get(id)
                    .is_some_and(|n| is_postponed(&n.target.policy))
            };
            all.unready.retain(|id, _| waits(id));
            false
        });
        publish(&self.written, versions.applied_ports());
    }

    /// Adds an answer that a pod is about to receive.
    pub(super) fn learn(&self, port: &str, resolver: IpAddr, seen: Seen) -> Needed {
        let mut needed = Needed::default();
        self.addresses.send_if_modified(|all| {
            needed = all.learn(port, resolver, seen);
            !all.dirty.is_empty()
        });
        needed
    }

    pub(super) fn has_names(&self, port: &str) -> bool {
        self.groups
            .borrow()
            .iter()
            .flatten()
            .any(|group| group.ports.contains(port))
    }

    fn is_guarded(&self, port: &str) -> bool {
        let resolvers = self.resolvers.borrow().clone();
        resolvers.is_some_and(|all| {
            all.into_iter()
                .all(|address| self.guarded.borrow().covers(port, address))
        })
    }

    /// Waits until the lookups of a new port count, and its denied names have their addresses.
    pub(crate) async fn observes(&self, port: &str, device: &str) {
        let (mut settled, mut groups) = (self.settled.subscribe(), self.groups.subscribe());
        let (mut guarded, mut resolvers) = (self.guarded.subscribe(), self.resolvers.subscribe());
        while self.has_names(port) && !(self.is_guarded(port) && settled.borrow().contains(device))
        {
            tokio::select! {
                _ = guarded.changed() => {}
                _ = resolvers.changed() => {}
                _ = settled.changed() => {}
                _ = groups.changed() => {}
            }
        }
        let own = groups
            .borrow()
            .clone()
            .into_iter()
            .flatten()
            .filter(|group| group.ports.contains(port));
        let targets = own.flat_map(|group| group.targets.clone().into_values());
        let denied = targets.filter(|target| target.denies);
        let denied = Vec::from_iter(denied.filter_map(|t| t.pattern.exact().map(str::to_owned)));
        if !denied.is_empty() {
            // With a limit, because the pod may be the resolver.
            drop(tokio::time::timeout(FIRST_LOOKUP, self.has_resolved(&denied)).await);
        }
    }

    /// Waits until the node has looked up these names, and OVN has installed the results.
    async fn has_resolved(&self, names: &[String]) {
        let (mut addresses, mut installed) =
            (self.addresses.subscribe(), self.installed.subscribe());
        let is_done = |all: &Addresses| names.iter().all(|name| all.resolved.contains_key(name));
        let revision = addresses
            .wait_for(is_done)
            .await
            .map_or(0, |all| all.revision);
        drop(installed.wait_for(|now| *now >= revision).await);
    }
}
