//! Distributes answers to the names of all policies. No I/O.
//!
//! Invariant: an allowed name has only addresses from authentic answers to the node, or to pods that its policy selects.

mod changes;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use plan_policy::dns::{Group, Target};
use tokio::time::Instant;

use super::history::{History, Seen};
use super::index::Index;
use super::name::{Fact, MAX_ADDRESSES, Name, Value};

/// A pod's history outlasts its last policy with names, which may be about to be replaced.
pub(super) const KEEP_HISTORY: Duration = Duration::from_mins(10);

/// The revisions that have the addresses of an answer.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Needed {
    pub(super) all: u64,
    pub(super) denied: u64,
}

impl Needed {
    pub(super) fn and(self, other: Self) -> Self {
        Self {
            all: self.all.max(other.all),
            denied: self.denied.max(other.denied),
        }
    }
}

/// Why the sets of a name are not ready for its ACLs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    /// No transaction has all of its first addresses yet.
    Filling,
    /// That transaction is under way.
    Writing,
}

#[derive(Debug, Default)]
pub(super) struct Addresses {
    /// By the target's ID.
    pub(super) names: BTreeMap<String, Name>,
    /// The IDs whose sets may differ.
    pub(super) dirty: BTreeSet<String>,
    /// By the target's ID.
    pub(super) unready: BTreeMap<String, Stage>,
    /// Counts the addresses that became current.
    pub(super) revision: u64,
    /// The node's latest answers for each name that it has tried to resolve.
    pub(super) resolved: BTreeMap<String, Vec<Seen>>,
    groups: Vec<Arc<Group>>,
    /// By logical switch port.
    histories: BTreeMap<String, History>,
    by_domain: Index,
    by_alias: Index,
}

type Filter<'a> = &'a dyn Fn(&str, &Name) -> bool;

impl Addresses {
    pub(super) fn add(&mut self, id: &str, fact: &Fact, now: Instant) -> Needed {
        let Some(name) = self.names.get_mut(id) else {
            return Needed::default();
        };
        match &fact.value {
            Value::Alias(alias) => {
                self.by_alias.insert(alias, id);
                if let Some(evicted) = name.add_alias(alias, fact) {
                    self.by_alias.remove(&evicted, id);
                }
                Needed::default()
            }
            Value::Address(address) => {
                let before = (name.len(), self.revision);
                let since = name.add_address(*address, fact, now, || {
                    self.revision += 1;
                    self.revision
                });
                if before != (name.len(), self.revision) {
                    self.dirty.insert(id.to_owned());
                }
                Needed {
                    all: since.unwrap_or(0),
                    denied: since.filter(|_| name.target.denies).unwrap_or(0),
                }
            }
        }
    }

    fn distribute(&mut self, seen: &Seen, now: Instant, counts: Filter<'_>) -> Needed {
        let names = &seen.answer.names;
        let direct = names.iter().flat_map(|name| self.by_domain.above(name));
        let cached = names.iter().take(1).flat_map(|name| self.by_alias.at(name));
        let mut found = Vec::new();
        for id in BTreeSet::from_iter(direct.chain(cached)) {
            let name = self.names.get(id);
            let name = name.filter(|name| seen.is_authentic || name.target.denies);
            if let Some(name) = name.filter(|name| counts(id, name)) {
                found.push((id.clone(), name.read(&seen.answer, seen.at)));
            }
        }
        let mut needed = Needed::default();
        for (id, facts) in &found {
            for fact in facts {
                needed = needed.and(self.add(id, fact, now));
            }
        }
        needed
    }

    /// Adds an answer that a pod is about to receive from `resolver`.
    pub(super) fn learn(&mut self, port: &str, resolver: IpAddr, seen: Seen) -> Needed {
        let group = self.groups.iter().find(|group| group.ports.contains(port));
        if group.is_none_or(|group| group.untrusted.iter().any(|net| net.contains_ip(resolver))) {
            return Needed::default();
        }
        let needed = self.distribute(&seen, seen.at, &|_, name| name.group.ports.contains(port));
        let history = self.histories.entry(port.to_owned());
        history.or_insert_with(|| History::new(seen.at)).add(seen);
        needed
    }

    /// Adds the result of the node's own lookup to the groups that have this name. A failed one has no answers.
    pub(super) fn resolve(&mut self, domain: &str, answers: Vec<Seen>, now: Instant) {
        let mut groups = Vec::new();
        for id in self.by_domain.at(domain) {
            if let Some(name) = self.names.get(id)
                && name.target.pattern.exact().is_some()
            {
                groups.push(Arc::clone(&name.group));
                self.dirty
                    .extend(self.unready.contains_key(id).then(|| id.clone()));
            }
        }
        for seen in &answers {
            self.distribute(seen, now, &|_, name| {
                groups.iter().any(|group| Arc::ptr_eq(group, &name.group))
            });
        }
        let latest = self.resolved.entry(domain.to_owned()).or_default();
        if !answers.is_empty() {
            *latest = answers;
        }
    }

    /// Returns the IDs to write. Call [`Self::written`] when that has succeeded.
    pub(super) fn take_dirty(&mut self) -> BTreeSet<String> {
        for (id, stage) in &mut self.unready {
            let is_filled = self.names.get(id).is_some_and(|name| {
                let exact = name.target.pattern.exact();
                name.was_stored == Some(true) || exact.is_none_or(|n| self.resolved.contains_key(n))
            });
            if is_filled && self.dirty.contains(id) {
                *stage = Stage::Writing;
            }
        }
        std::mem::take(&mut self.dirty)
    }

    pub(super) fn written(&mut self) {
        self.unready.retain(|_, stage| *stage != Stage::Writing);
    }

    /// Ends the lifetimes that are over, and marks all sets for comparison.
    pub(super) fn expire(&mut self, now: Instant) {
        for (id, name) in &mut self.names {
            for alias in name.expire(now) {
                self.by_alias.remove(&alias, id);
            }
        }
        self.histories.retain(|port, history| {
            if self.groups.iter().any(|group| group.ports.contains(port)) {
                history.selected = now;
            }
            now < history.selected + KEEP_HISTORY
        });
        self.dirty.extend(self.names.keys().cloned());
    }

    pub(super) fn is_full(&self) -> bool {
        self.names.values().any(|name| name.len() > MAX_ADDRESSES)
    }

    /// Shrinks the full names. Returns those that lost a current or connected address.
    pub(super) fn evict(&mut self, connected: &BTreeSet<IpAddr>) -> Vec<Target> {
        let mut harmed = Vec::new();
        for (id, name) in &mut self.names {
            if name.len() > MAX_ADDRESSES {
                harmed.extend(name.evict(connected).then(|| name.target.clone()));
                self.dirty.insert(id.clone());
            }
        }
        harmed
    }
}

/// All targets of a group belong to one policy.
pub(super) fn policy(group: &Group) -> Option<&model::ObjectKey> {
    group.targets.values().next().map(|target| &target.policy)
}
