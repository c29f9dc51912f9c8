//! Decides when the node resolves each name. A name has one lookup, however many policies have it. No I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use model::ObjectKey;
use plan_policy::dns::Group;
use tokio::time::Instant;

use super::answer::Answer;
use super::client::Failure;
use super::name::LONGEST;

/// The shortest interval between two lookups of a name. It leaves room for one failure within an address's lifetime.
pub(super) const SHORTEST: Duration = Duration::from_secs(10);
/// The interval for a name without addresses.
const EMPTY: Duration = Duration::from_mins(1);
/// An interval is longer by up to a third, and at most by this, so that names and nodes drift apart.
const JITTER: Duration = Duration::from_secs(10);
/// Per policy, so that one policy's slow names do not delay those of the others.
pub(super) const CONCURRENT: usize = 32;
/// The failed lookups in a row after which a denied name is reported.
const FAILURES: u32 = 3;

/// The results for both address families.
pub(super) type Outcome = [Result<Answer, Failure>; 2];

#[derive(Debug, Default)]
struct Item {
    /// Each policy with the name, and whether it denies it.
    policies: BTreeMap<ObjectKey, bool>,
    /// The latest failure, and how many there were in a row.
    failure: Option<(Failure, u32)>,
}

#[derive(Debug, Default)]
pub(super) struct Schedule {
    items: BTreeMap<String, Item>,
    queue: BTreeSet<(Instant, String)>,
    /// The lookups under way, each with the policy whose turn it uses.
    running: BTreeMap<String, ObjectKey>,
    failing: BTreeSet<String>,
}

impl Schedule {
    pub(super) fn set_groups(&mut self, groups: &[Arc<Group>], now: Instant) {
        let old = std::mem::take(&mut self.items);
        for target in groups.iter().flat_map(|group| group.targets.values()) {
            if let Some(name) = target.pattern.exact() {
                let item = self.items.entry(name.to_owned()).or_default();
                *item.policies.entry(target.policy.clone()).or_default() |= target.denies;
            }
        }
        for (name, item) in &mut self.items {
            if let Some(old) = old.get(name) {
                item.failure = old.failure;
            } else if !self.running.contains_key(name) {
                self.queue.insert((now, name.clone()));
            }
        }
        self.queue.retain(|(_, name)| self.items.contains_key(name));
        self.failing.retain(|name| self.items.contains_key(name));
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.items.contains_key(name)
    }

    /// Returns the names to look up now. Call [`Self::finish`] for each.
    pub(super) fn start(&mut self, now: Instant) -> Vec<String> {
        let mut busy = BTreeMap::<ObjectKey, usize>::new();
        for policy in self.running.values() {
            *busy.entry(policy.clone()).or_default() += 1;
        }
        let mut started = Vec::new();
        for (due, name) in self.queue.iter().take_while(|(due, _)| *due <= now) {
            let mut policies = self
                .items
                .get(name)
                .into_iter()
                .flat_map(|i| i.policies.keys());
            if let Some(policy) = policies.find(|key| busy.get(key) < Some(&CONCURRENT)) {
                *busy.entry(policy.clone()).or_default() += 1;
                self.running.insert(name.clone(), policy.clone());
                started.push((*due, name.clone()));
            }
        }
        for entry in &started {
            self.queue.remove(entry);
        }
        started.into_iter().map(|(_, name)| name).collect()
    }

    /// When the next name becomes due.
    pub(super) fn next(&self, now: Instant) -> Option<Instant> {
        self.queue
            .iter()
            .map(|(due, _)| *due)
            .find(|due| *due > now)
    }

    /// `random` is any number.
    pub(super) fn finish(&mut self, name: &str, outcome: &Outcome, now: Instant, random: u16) {
        self.running.remove(name);
        let Some(item) = self.items.get_mut(name) else {
            return;
        };
        let answers = outcome.iter().flatten();
        let ttls = answers.filter_map(|a| (!a.addresses.is_empty()).then_some(a.ttl));
        let ttl = ttls.min();
        // Some servers fail only for the family in which a name has no address.
        let failure = outcome
            .iter()
            .filter_map(|result| result.as_ref().err())
            .max();
        let count = item.failure.map_or(1, |(_, count)| FAILURES.min(count + 1));
        item.failure = failure.filter(|_| ttl.is_none()).map(|last| (*last, count));
        if item.failure.is_some() && count == FAILURES {
            self.failing.insert(name.to_owned());
        } else {
            self.failing.remove(name);
        }
        let interval = match item.failure {
            Some(_) => SHORTEST * count,
            None => ttl.unwrap_or(EMPTY).clamp(SHORTEST, LONGEST),
        };
        let jitter = JITTER.min(interval / 3) * u32::from(random) / u32::from(u16::MAX);
        self.queue
            .insert((now + interval + jitter, name.to_owned()));
    }

    /// Describes a denied name that the node cannot resolve.
    pub(super) fn problem(&self) -> Option<String> {
        self.failing.iter().find_map(|name| {
            let item = self.items.get(name)?;
            let (policy, _) = item.policies.iter().find(|(_, denies)| **denies)?;
            Some(format!(
                "{} the node's TCP queries for {name}, so {policy} denies only the addresses that pods look up",
                item.failure?.0
            ))
        })
    }
}
