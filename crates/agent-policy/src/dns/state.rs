//! What the DNS tasks and the policy loop share.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use model::ObjectKey;
use plan_policy::dns::{Group, Target};
use tokio::sync::watch::Sender;
use tokio::time::Instant;

use super::addresses::{Addresses, Needed};
use super::answer::Answer;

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
    /// `None` until the first plan.
    pub(super) groups: Sender<Option<Vec<Arc<Group>>>>,
    /// `None` until their Services are listed.
    pub(super) resolvers: Sender<Option<BTreeSet<IpAddr>>>,
    /// The ports of `groups` whose ACLs are in the Northbound database.
    pub(super) written: Sender<BTreeSet<String>>,
    pub(super) guarded: Sender<Guarded>,
    /// It notifies if there is something to write.
    pub(super) addresses: Sender<Addresses>,
    /// The revision of `addresses` that OVN has installed.
    pub(super) installed: Sender<u64>,
    /// The pods' devices that need not wait for their hook any longer.
    pub(super) settled: Sender<BTreeSet<String>>,
    /// For the targets that the node has looked up, whether any resolver has responded lately.
    pub(super) looked_up: Sender<BTreeMap<String, bool>>,
    pub(crate) misses_lookups: Sender<bool>,
}

/// Notifies only if the value changes.
pub(super) fn publish<T: PartialEq>(sender: &Sender<T>, value: T) {
    sender.send_if_modified(|now| std::mem::replace(now, value) != *now);
}

impl State {
    pub(crate) fn set_groups(&self, groups: Vec<Arc<Group>>) {
        if self.groups.borrow().as_ref() != Some(&groups) {
            self.addresses
                .send_modify(|addresses| addresses.set_targets(&groups));
            self.groups.send_replace(Some(groups));
        }
    }

    /// Call it after each write of the policies. A postponed policy keeps its rows, and therefore its ports.
    pub(crate) fn set_written(&self, is_postponed: impl Fn(&ObjectKey) -> bool) {
        let mut ports = BTreeSet::new();
        for group in self.groups.borrow().iter().flatten() {
            let waits = group
                .targets
                .values()
                .take(1)
                .any(|target| is_postponed(&target.policy));
            let before = self.written.borrow();
            ports.extend(
                group
                    .ports
                    .iter()
                    .filter(|port| !waits || before.contains(*port))
                    .cloned(),
            );
        }
        publish(&self.written, ports);
    }

    /// Adds an answer to the targets for which it `counts`.
    pub(super) fn learn(
        &self,
        answer: &Answer,
        now: Instant,
        counts: impl Fn(&Group, &Target) -> bool,
    ) -> Needed {
        let (groups, mut needed) = (self.groups.borrow(), Needed::default());
        self.addresses.send_if_modified(|all| {
            needed = all.learn(
                groups.iter().flatten().flat_map(|group| {
                    group
                        .targets
                        .iter()
                        .filter(|(_, target)| counts(group, target))
                }),
                answer,
                now,
            );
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
        let denied = Vec::from_iter(
            own.flat_map(|group| group.targets.clone())
                .filter(|(_, target)| target.denies && target.pattern.exact().is_some()),
        );
        let mut looked_up = self.looked_up.subscribe();
        // With a limit, because the pod may be the resolver.
        drop(
            tokio::time::timeout(
                FIRST_LOOKUP,
                looked_up.wait_for(|all| denied.iter().all(|(id, _)| all.contains_key(id))),
            )
            .await,
        );
    }
}
