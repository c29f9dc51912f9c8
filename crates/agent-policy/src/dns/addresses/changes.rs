//! Follows the policies' names and pods, and fills new names from what the node knows already. No I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use plan_policy::dns::{Group, Target};
use tokio::time::Instant;

use super::{Addresses, Filter, Stage, policy};
use crate::dns::name::{Fact, LONGEST, Name};

impl Addresses {
    /// If two groups have the same target, the first one counts.
    pub(in crate::dns) fn set_targets(&mut self, groups: &[Arc<Group>], now: Instant) {
        let (before, dirty) = (
            std::mem::replace(&mut self.groups, groups.to_vec()),
            std::mem::take(&mut self.dirty),
        );
        // The former group of each target that is still wanted.
        let mut former = BTreeMap::new();
        for group in groups {
            for (id, target) in &group.targets {
                former
                    .entry(id.as_str())
                    .or_insert_with(|| self.assign(id, target, group));
            }
        }
        for group in groups.iter().filter(|group| !before.contains(group)) {
            self.fill(group, &before, &former, now);
        }
        let unwanted = |id: &String, _: &mut Name| !former.contains_key(id.as_str());
        for (id, name) in self.names.extract_if(.., unwanted) {
            self.by_domain.remove(name.target.pattern.domain(), &id);
            for alias in name.aliases() {
                self.by_alias.remove(alias, &id);
            }
            self.unready.remove(&id);
        }
        let filled = self.dirty.iter().map(|id| (id.clone(), Stage::Filling));
        self.unready.extend(filled);
        self.dirty.extend(dirty);
    }

    /// Returns the target's former group.
    fn assign(&mut self, id: &str, target: &Target, group: &Arc<Group>) -> Option<Arc<Group>> {
        if let Some(name) = self.names.get_mut(id) {
            return Some(std::mem::replace(&mut name.group, Arc::clone(group)));
        }
        self.by_domain.insert(target.pattern.domain(), id);
        self.dirty.insert(id.to_owned());
        let name = Name::new(target.clone(), Arc::clone(group));
        self.names.insert(id.to_owned(), name);
        None
    }

    /// Gives a group's new names what the node knows, and all of its names what its new pods have looked up.
    fn fill(
        &mut self,
        group: &Arc<Group>,
        before: &[Arc<Group>],
        former: &BTreeMap<&str, Option<Arc<Group>>>,
        now: Instant,
    ) {
        let former = |id: &str| former.get(id).and_then(Option::as_ref);
        let is_own = |name: &Name| Arc::ptr_eq(&name.group, group);
        let is_new = |id: &str, name: &Name| is_own(name) && former(id).is_none();
        let has_new = group.targets.keys().any(|id| former(id).is_none());
        if has_new {
            // Their addresses reach further back than the histories do, and survive a restart.
            let sources = before.iter().filter(|old| {
                old.ports.is_subset(&group.ports)
                    || policy(old) == policy(group) && !old.ports.is_disjoint(&group.ports)
            });
            for id in sources.flat_map(|old| old.targets.keys()) {
                self.bequeath(id, now, &is_new);
            }
            let exact = group.targets.values().filter_map(|t| t.pattern.exact());
            let answers = exact.filter_map(|name| self.resolved.get(name)).flatten();
            for seen in Vec::from_iter(answers.cloned()) {
                self.distribute(&seen, now, &is_new);
            }
        }
        let lacked = |id: &str, port| former(id).is_none_or(|old| !old.ports.contains(port));
        let histories = std::mem::take(&mut self.histories);
        for (port, history) in &histories {
            let mut ids = group.targets.keys().take(1);
            if group.ports.contains(port) && (has_new || ids.any(|id| lacked(id, port))) {
                for seen in &history.answers {
                    self.distribute(seen, now, &|id, name| is_own(name) && lacked(id, port));
                }
            }
        }
        self.histories = histories;
    }

    fn bequeath(&mut self, id: &str, now: Instant, is_heir: Filter<'_>) {
        let Some(source) = self.names.get(id) else {
            return;
        };
        let (denies, general) = (source.target.denies, source.target.pattern.general_name());
        for fact in Vec::from_iter(source.facts()) {
            self.inherit(&fact, (&general, denies), now, is_heir);
        }
    }

    /// Passes on a fact of another name, which `general` stands for. A denied name's facts may be forged, so they allow nothing.
    pub(in crate::dns) fn inherit(
        &mut self,
        fact: &Fact,
        (general, denies): (&str, bool),
        now: Instant,
        is_heir: Filter<'_>,
    ) {
        let origins = || fact.origins.iter().map(AsRef::as_ref).chain([general]);
        let ids = origins().flat_map(|origin| self.by_domain.above(origin));
        for id in BTreeSet::from_iter(ids.cloned()) {
            let Some(heir) = self.names.get(&id).filter(|name| is_heir(&id, name)) else {
                continue;
            };
            let mut fact = fact.clone();
            if fact.origins.is_empty() && !general.contains('*') {
                fact.origins.push(general.into());
            }
            match (denies, heir.target.denies) {
                (true, false) => continue,
                (false, true) => fact.expires += LONGEST,
                _ => {}
            }
            if origins().any(|origin| heir.target.pattern.matches(origin)) {
                self.add(&id, &fact, now);
            }
        }
    }
}
