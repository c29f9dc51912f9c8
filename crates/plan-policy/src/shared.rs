//! Merges the equal rules of several NetworkPolicies into one ACL.
//!
//! ovn-controller expands an address set once for each ACL that uses it, and again for all of them when one changes. All of these
//! ACLs allow with the same priority, so one ACL for the union of their ports has the same effect. A rule with one user stays in
//! that policy's port group, because each further group slows down ovn-northd.

use std::collections::{BTreeMap, BTreeSet};

use model::{NetworkName, ObjectKey};

use crate::pod::PortId;
use crate::rows::{self, Acl, Direction, PortGroup, Verdict};

/// What one policy allows on one network: the pods of some address sets, on some ports.
#[derive(Debug, Clone)]
pub(crate) struct Allowance {
    /// The name of the rule's own port group.
    pub(crate) name: String,
    /// The policy's port group.
    group: String,
    network: NetworkName,
    direction: Direction,
    pub(crate) term: String,
    /// The size of the sets.
    addresses: usize,
}

impl Allowance {
    pub(crate) fn new(
        (group, network): (&str, &NetworkName),
        (direction, term): (Direction, String),
        addresses: usize,
    ) -> Self {
        Self {
            name: rows::name(&format!(
                "network={network} direction={direction:?} allow={term}"
            )),
            group: group.to_owned(),
            network: network.clone(),
            direction,
            term,
            addresses,
        }
    }

    fn acl(&self, group: &str) -> Acl {
        Acl::of_group(group, self.direction, Verdict::Allow, &self.term)
    }

    /// The ACL of the rule's own group. It names the pods by address where that is equivalent, because ovn-controller adds an
    /// address without expanding the peers again. Only their ports match the multicast packets that they receive.
    fn shared_acl(&self) -> Acl {
        let (name, term) = (&self.name, &self.term);
        let is_unicast = (term.contains("tcp") || term.contains("sctp")) && !term.contains("udp");
        let own = match self.direction {
            Direction::Egress => "src",
            Direction::Ingress if is_unicast => "dst",
            Direction::Ingress => return self.acl(name),
        };
        let ip = if term.contains("ip6.") { "ip6" } else { "ip4" };
        Acl {
            matches: format!("{ip}.{own} == ${name}_{ip} && {term}"),
            ..self.acl(name)
        }
    }
}

/// A port group with one ACL, which several NetworkPolicies share.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct SharedRule {
    /// The network.
    pub network: NetworkName,
    /// The ACL.
    pub acl: Acl,
    /// The ports that each policy selects.
    pub users: BTreeMap<ObjectKey, BTreeSet<PortId>>,
}

#[derive(Debug)]
struct Entry {
    /// That of the user that was planned last.
    allowance: Allowance,
    /// The users' port groups.
    users: BTreeSet<String>,
    /// The group that has the ACL, because it was the only user.
    holder: Option<String>,
}

/// The rules that can be shared, by name.
#[derive(Debug, Default)]
pub(crate) struct SharedRules {
    entries: BTreeMap<String, Entry>,
    /// The size of the sets of all rules.
    pub(crate) addresses: usize,
}

impl SharedRules {
    /// The addresses that these rules would add.
    pub(crate) fn added_addresses(&self, allowances: &[Allowance]) -> usize {
        let known = |name| {
            self.entries
                .get(name)
                .map_or(0, |entry| entry.allowance.addresses)
        };
        let added = allowances
            .iter()
            .map(|own| own.addresses.saturating_sub(known(&own.name)));
        added.sum()
    }

    pub(crate) fn join(&mut self, allowance: &Allowance) {
        self.addresses += allowance.addresses;
        let old = self.entries.remove(&allowance.name);
        self.addresses -= old.as_ref().map_or(0, |old| old.allowance.addresses);
        let (mut users, holder) = old.map(|old| (old.users, old.holder)).unwrap_or_default();
        users.insert(allowance.group.clone());
        let allowance = allowance.clone();
        self.entries.insert(
            allowance.name.clone(),
            Entry {
                allowance,
                users,
                holder,
            },
        );
    }

    /// Removes a user, whose port group must be deleted or rendered again.
    pub(crate) fn leave(&mut self, Allowance { name, group, .. }: &Allowance) {
        let entry = self.entries.get_mut(name);
        if entry.is_some_and(|entry| entry.users.remove(group) && entry.users.is_empty()) {
            self.addresses -= self
                .entries
                .remove(name)
                .map_or(0, |old| old.allowance.addresses);
        }
    }

    /// Moves a rule's ACL into or out of its only user's group. Returns the groups that may have changed.
    pub(crate) fn place(
        &mut self,
        name: &str,
        groups: &mut BTreeMap<String, PortGroup>,
    ) -> Vec<String> {
        let mut changed = vec![name.to_owned()];
        let Some(entry) = self.entries.get_mut(name) else {
            return changed;
        };
        let only = entry
            .users
            .first()
            .filter(|_| entry.users.len() == 1)
            .cloned();
        let previous = std::mem::replace(&mut entry.holder, only.clone());
        for (holder, keeps) in [(previous, false), (only, true)] {
            let Some((group, holder)) =
                holder.and_then(|name| Some((groups.get_mut(&name)?, name)))
            else {
                continue;
            };
            let acl = entry.allowance.acl(&holder);
            group.acls.remove(&acl);
            group.acls.extend(keeps.then_some(acl));
            changed.push(holder);
        }
        changed
    }

    /// The names of the rules that have several users.
    pub(crate) fn names(&self) -> impl Iterator<Item = &String> {
        let shared = self
            .entries
            .iter()
            .filter(|(_, entry)| entry.users.len() > 1);
        shared.map(|(name, _)| name)
    }

    pub(crate) fn get(
        &self,
        name: &str,
        groups: &BTreeMap<String, PortGroup>,
    ) -> Option<SharedRule> {
        let entry = self
            .entries
            .get(name)
            .filter(|entry| entry.users.len() > 1)?;
        let users = entry.users.iter().filter_map(|user| groups.get(user));
        Some(SharedRule {
            network: entry.allowance.network.clone(),
            acl: entry.allowance.shared_acl(),
            users: users
                .map(|group| (group.policy.clone(), group.ports.clone()))
                .collect(),
        })
    }
}
