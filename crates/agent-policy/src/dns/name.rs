//! What one name in one port group stands for: its addresses and CNAME targets, with their lifetimes. No I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use plan_policy::dns::{Age, Group, Target};
use tokio::time::Instant;

use super::answer::{Answer, Domain};

/// Clients keep answers beyond their TTL, such as Java for 30 s.
pub(super) const GRACE: Duration = Duration::from_secs(30);
/// The longest TTL of an address. It also applies to denied names, and after a restart.
pub(super) const LONGEST: Duration = Duration::from_hours(1);
/// The longest TTL of a CNAME record. Resolvers keep none for longer.
const LONGEST_ALIAS: Duration = Duration::from_hours(7 * 24);
/// A name with more addresses forgets a tenth of them.
pub(super) const MAX_ADDRESSES: usize = 2000;
/// A name with more CNAME targets forgets the one that expires first.
pub(super) const MAX_TARGETS: usize = 1000;
/// The names that are remembered for one address or CNAME target.
const MAX_ORIGINS: usize = 16;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Value {
    Address(IpAddr),
    /// The target of a CNAME record. A client that caches the record asks for it directly.
    Alias(Domain),
}

/// Each of `origins` leads to `value`.
#[derive(Debug, Clone)]
pub(super) struct Fact {
    pub(super) value: Value,
    pub(super) origins: Vec<Domain>,
    pub(super) expires: Instant,
}

#[derive(Debug, Clone)]
struct Entry {
    origins: Vec<Domain>,
    expires: Instant,
    /// The revision since which an address is current, or `None` after it has expired.
    since: Option<u64>,
}

impl Entry {
    fn new(expires: Instant) -> Self {
        Self {
            origins: Vec::new(),
            expires,
            since: None,
        }
    }

    fn merge(&mut self, fact: &Fact) {
        self.expires = self.expires.max(fact.expires);
        for origin in &fact.origins {
            if !self.origins.contains(origin) {
                self.origins.push(Arc::clone(origin));
            }
        }
        let excess = self.origins.len().saturating_sub(MAX_ORIGINS);
        self.origins.drain(..excess);
    }
}

#[derive(Debug)]
pub(super) struct Name {
    pub(super) target: Target,
    pub(super) group: Arc<Group>,
    /// Whether its sets existed before it. `None` until the database has been read.
    pub(super) was_stored: Option<bool>,
    entries: BTreeMap<IpAddr, Entry>,
    aliases: BTreeMap<Domain, Entry>,
}

impl Name {
    pub(super) fn new(target: Target, group: Arc<Group>) -> Self {
        Self {
            target,
            group,
            was_stored: None,
            entries: BTreeMap::new(),
            aliases: BTreeMap::new(),
        }
    }

    pub(super) fn addresses(&self, age: Age) -> impl Iterator<Item = IpAddr> {
        let entries = self
            .entries
            .iter()
            .filter(move |(_, entry)| age == Age::Any || entry.since.is_some());
        entries.map(|(address, _)| *address)
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn has(&self, value: &Value) -> bool {
        match value {
            Value::Address(address) => self.entries.contains_key(address),
            Value::Alias(alias) => self.aliases.contains_key(alias),
        }
    }

    pub(super) fn aliases(&self) -> impl Iterator<Item = &Domain> {
        self.aliases.keys()
    }

    pub(super) fn facts(&self) -> impl Iterator<Item = Fact> {
        let addresses = (self.entries.iter()).map(|(ip, entry)| (Value::Address(*ip), entry));
        let aliases = (self.aliases.iter()).map(|(to, entry)| (Value::Alias(to.clone()), entry));
        addresses.chain(aliases).map(|(value, entry)| Fact {
            value,
            origins: entry.origins.clone(),
            expires: entry.expires,
        })
    }

    /// What an answer that arrived `at` says about this name.
    ///
    /// A CNAME target counts only as the question. Further down a chain, it serves some other name.
    pub(super) fn read(&self, answer: &Answer, at: Instant) -> Vec<Fact> {
        let floor = if self.target.denies {
            LONGEST
        } else {
            Duration::ZERO
        };
        let expiry = |ttl: Duration, longest| at + GRACE + ttl.clamp(floor, longest);
        let cached = (answer.names.first())
            .and_then(|question| self.aliases.get(question))
            .filter(|alias| alias.expires > at);
        let mut origins = cached.map_or_else(Vec::new, |alias| alias.origins.clone());
        // Until when a client may follow the chain from a matching name to the current one.
        let mut reached = cached.map(|alias| alias.expires);
        let mut facts = Vec::new();
        for (position, name) in answer.names.iter().enumerate() {
            origins.push(Arc::clone(name));
            if self.target.pattern.matches(name) {
                reached = Some(at + GRACE + LONGEST_ALIAS);
            }
            let next = (answer.names.get(position + 1)).zip(answer.alias_ttls.get(position));
            if let Some(((alias, ttl), expires)) = next.zip(reached.as_mut()) {
                *expires = expiry(*ttl, LONGEST_ALIAS).min(*expires);
                facts.push(Fact {
                    value: Value::Alias(Arc::clone(alias)),
                    origins: origins.clone(),
                    expires: *expires,
                });
            }
        }
        let addresses = answer.addresses.iter().filter(|_| reached.is_some());
        facts.extend(addresses.map(|address| Fact {
            value: Value::Address(*address),
            origins: origins.clone(),
            expires: expiry(answer.ttl, LONGEST),
        }));
        facts
    }

    /// Returns the revision since which the address is current. It calls `next_revision` if that is new.
    pub(super) fn add_address(
        &mut self,
        address: IpAddr,
        fact: &Fact,
        now: Instant,
        next_revision: impl FnOnce() -> u64,
    ) -> Option<u64> {
        let is_current = fact.expires > now;
        // Nothing is evicted while a write hangs.
        let is_full = self.len() >= 2 * MAX_ADDRESSES && !self.entries.contains_key(&address);
        if is_full || self.target.denies && !is_current {
            return None;
        }
        let entry = (self.entries.entry(address)).or_insert_with(|| Entry::new(fact.expires));
        entry.merge(fact);
        is_current.then(|| *entry.since.get_or_insert_with(next_revision))
    }

    /// Returns the CNAME target that no longer fits.
    pub(super) fn add_alias(&mut self, alias: &Domain, fact: &Fact) -> Option<Domain> {
        let entry = self.aliases.entry(Arc::clone(alias));
        entry
            .or_insert_with(|| Entry::new(fact.expires))
            .merge(fact);
        let excess = (self.aliases.len() > MAX_TARGETS).then_some(&self.aliases)?;
        let first = excess
            .iter()
            .min_by_key(|(_, entry)| entry.expires)?
            .0
            .clone();
        self.aliases.remove_entry(&first).map(|(alias, _)| alias)
    }

    /// Ends the lifetimes that are over. Returns the expired CNAME targets.
    pub(super) fn expire(&mut self, now: Instant) -> Vec<Domain> {
        self.entries.retain(|_, entry| {
            entry.since.take_if(|_| entry.expires <= now);
            entry.since.is_some() || !self.target.denies
        });
        let expired = self.aliases.extract_if(.., |_, entry| entry.expires <= now);
        expired.map(|(alias, _)| alias).collect()
    }

    /// Forgets expired addresses first, and connected ones last. Returns whether a current or connected address is lost.
    pub(super) fn evict(&mut self, connected: &BTreeSet<IpAddr>) -> bool {
        let rank = |(address, entry): (&IpAddr, &Entry)| {
            (
                (connected.contains(address), entry.since.is_some()),
                entry.expires,
                *address,
            )
        };
        let mut victims = Vec::from_iter(self.entries.iter().map(rank));
        victims.sort_unstable();
        victims.truncate(victims.len().saturating_sub(MAX_ADDRESSES * 9 / 10));
        for (.., address) in &victims {
            self.entries.remove(address);
        }
        victims.last().is_some_and(|(uses, ..)| uses.0 || uses.1)
    }
}
