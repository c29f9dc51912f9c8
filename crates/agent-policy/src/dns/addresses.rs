//! The learned addresses of each name, and their lifetimes. No I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use plan_policy::dns::{Age, Group, Target};
use tokio::time::Instant;

use super::answer::Answer;

/// Clients keep answers beyond their TTL, such as Java for 30 s.
pub(super) const GRACE: Duration = Duration::from_secs(30);
/// The longest TTL. It also applies to denied names, and after a restart.
pub(super) const LONGEST: Duration = Duration::from_hours(1);
/// A name with more addresses forgets a tenth of them.
pub(super) const MAX_ADDRESSES: usize = 2000;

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

#[derive(Debug, Clone, Copy)]
struct Entry {
    expires: Instant,
    /// The revision since which it is current, or `None` after it has expired.
    since: Option<u64>,
}

#[derive(Debug)]
pub(super) struct Name {
    pub(super) target: Target,
    entries: BTreeMap<IpAddr, Entry>,
    is_restored: bool,
}

impl Name {
    pub(super) fn addresses(&self, age: Age) -> impl Iterator<Item = IpAddr> {
        let entries = self
            .entries
            .iter()
            .filter(move |(_, entry)| age == Age::Any || entry.since.is_some());
        entries.map(|(address, _)| *address)
    }

    /// On the first call, takes over the addresses that an earlier process has written.
    pub(super) fn restore(&mut self, stored: impl Fn(Age) -> Vec<IpAddr>, now: Instant) {
        if std::mem::replace(&mut self.is_restored, true) {
            return;
        }
        for (age, expires, since) in [
            (Age::Current, now + LONGEST, Some(0)),
            (Age::Any, now, None),
        ] {
            for address in stored(age) {
                self.entries
                    .entry(address)
                    .or_insert(Entry { expires, since });
            }
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Addresses {
    /// By the target's ID.
    pub(super) names: BTreeMap<String, Name>,
    /// The IDs whose sets may differ.
    pub(super) dirty: BTreeSet<String>,
    /// Counts the addresses that became current.
    pub(super) revision: u64,
}

impl Addresses {
    pub(super) fn set_targets(&mut self, groups: &[Arc<Group>]) {
        let mut old = std::mem::take(&mut self.names);
        for (id, target) in groups.iter().flat_map(|group| &group.targets) {
            let name = old.remove(id).unwrap_or_else(|| {
                self.dirty.insert(id.clone());
                Name {
                    target: target.clone(),
                    entries: BTreeMap::new(),
                    is_restored: false,
                }
            });
            self.names.insert(id.clone(), name);
        }
    }

    pub(super) fn learn<'a>(
        &mut self,
        targets: impl Iterator<Item = (&'a String, &'a Target)>,
        answer: &Answer,
        now: Instant,
    ) -> Needed {
        let mut needed = Needed::default();
        for (id, target) in targets
            .filter(|(_, target)| answer.names.iter().any(|name| target.pattern.matches(name)))
        {
            let Some(name) = self.names.get_mut(id) else {
                continue;
            };
            let expires = now
                + GRACE
                + if target.denies {
                    LONGEST
                } else {
                    answer.ttl.min(LONGEST)
                };
            for address in &answer.addresses {
                // Nothing is evicted while a write hangs.
                if name.entries.len() >= 2 * MAX_ADDRESSES && !name.entries.contains_key(address) {
                    continue;
                }
                let entry = name.entries.entry(*address).or_insert(Entry {
                    expires,
                    since: None,
                });
                entry.expires = entry.expires.max(expires);
                let since = entry.since.get_or_insert_with(|| {
                    self.dirty.insert(id.clone());
                    self.revision += 1;
                    self.revision
                });
                needed = needed.and(Needed {
                    all: *since,
                    denied: if target.denies { *since } else { 0 },
                });
            }
        }
        needed
    }

    /// Ends the lifetimes that are over, and marks all sets for comparison.
    pub(super) fn expire(&mut self, now: Instant) {
        for name in self.names.values_mut() {
            name.entries.retain(|_, entry| {
                entry.since.take_if(|_| entry.expires <= now);
                entry.since.is_some() || !name.target.denies
            });
        }
        self.dirty.extend(self.names.keys().cloned());
    }

    pub(super) fn is_full(&self) -> bool {
        self.names
            .values()
            .any(|name| name.entries.len() > MAX_ADDRESSES)
    }

    /// Forgets expired addresses first, and connected ones last. Returns the names that lost a current or connected address.
    pub(super) fn evict(&mut self, connected: &BTreeSet<IpAddr>) -> Vec<Target> {
        let mut harmed = Vec::new();
        for (id, name) in self
            .names
            .iter_mut()
            .filter(|(_, name)| name.entries.len() > MAX_ADDRESSES)
        {
            let rank = |(address, entry): (&IpAddr, &Entry)| {
                (
                    (connected.contains(address), entry.since.is_some()),
                    entry.expires,
                    *address,
                )
            };
            let mut victims = Vec::from_iter(name.entries.iter().map(rank));
            victims.sort_unstable();
            victims.truncate(victims.len() - MAX_ADDRESSES * 9 / 10);
            harmed.extend(
                victims
                    .last()
                    .filter(|(uses, ..)| uses.0 || uses.1)
                    .map(|_| name.target.clone()),
            );
            for (.., address) in victims {
                name.entries.remove(&address);
            }
            self.dirty.insert(id.clone());
        }
        harmed
    }
}
