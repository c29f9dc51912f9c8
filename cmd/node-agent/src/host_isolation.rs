//! Orders the two halves of an advertised user-defined network on the host, which different loops write.
//!
//! An ip rule leads the host into the network, and an nftables set keeps its new connections out.
//! Invariant: a subnet enters the set before it gets the rule, and leaves the set after the rule is gone.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use model::Prefix;
use model::kernel::{Entries, KernelKey, RuleSelector, VRF_RULE_PREFERENCE};
use model::nft::Ruleset;
use model::numbers::rule::HOST_GUARD;
use tokio::time::Instant;

use crate::keys::{FilterKey, PortKey, Queues};

/// How long a withdrawn subnet stays closed, while the other nodes and their BGP routes follow.
const HOLD: Duration = Duration::from_secs(30);

type Subnets = BTreeSet<Prefix>;

#[derive(Debug, Default)]
struct State {
    /// These are certainly in the set.
    guarded: Subnets,
    /// These may have a rule. `None` while rules of an earlier process may exist.
    routed: Option<Subnets>,
    /// Each set's elements, with the end of their hold if the plan no longer has them.
    elements: BTreeMap<(String, Prefix), Option<Instant>>,
}

/// Shared by the port loop and the filter loop; cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct HostIsolation {
    state: Arc<Mutex<State>>,
    queues: Queues,
}

/// The subnets that a ruleset closes to the host.
pub(crate) fn subnets(ruleset: &Ruleset) -> Subnets {
    let sets = ruleset.sets.iter();
    sets.filter(|(name, _)| name.starts_with("advertised-udn-subnets-"))
        .flat_map(|(_, set)| set.elements.iter().copied())
        .collect()
}

impl HostIsolation {
    pub(crate) fn new(queues: Queues) -> Self {
        let state = Arc::default();
        Self { state, queues }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The entries without the rules that must wait for the set, or `None` if none must wait.
    pub(crate) fn begin_rules(&self, ruleset: &Ruleset, entries: &Entries) -> Option<Entries> {
        let (wanted, mut state) = (subnets(ruleset), self.lock());
        let unguarded = &wanted - &state.guarded;
        if let Some(routed) = &mut state.routed {
            routed.extend(wanted.difference(&unguarded));
        }
        let must_wait = |key: &KernelKey| {
            matches!(key, KernelKey::Rule { preference: HOST_GUARD | VRF_RULE_PREFERENCE, selector: RuleSelector::To(to), .. }
                if unguarded.iter().any(|subnet| subnet.contains(to)))
        };
        entries.keys().any(must_wait).then(|| {
            let mut allowed = entries.clone();
            allowed.retain(|key, _| !must_wait(key));
            allowed
        })
    }

    /// Records that all surplus rules are gone.
    pub(crate) fn rules_removed(&self, ruleset: &Ruleset) {
        let (routed, mut state) = (Some(subnets(ruleset)), self.lock());
        if state.routed != routed {
            state.routed = routed;
            self.queues.filter.enqueue(FilterKey::Ruleset);
        }
    }

    /// The ruleset with the subnets that were withdrawn a moment ago, and with their exceptions.
    pub(crate) fn with_withdrawn(&self, ruleset: &Ruleset) -> Ruleset {
        let (mut ruleset, mut state, now) = (ruleset.clone(), self.lock(), Instant::now());
        let sets = ruleset.sets.iter();
        let planned: BTreeSet<(String, Prefix)> = sets
            .filter(|(name, _)| name.starts_with("advertised-udn-"))
            .flat_map(|(name, set)| set.elements.iter().map(|subnet| (name.clone(), *subnet)))
            .collect();
        state.elements.retain(|key, end| {
            let Some(set) = ruleset.sets.get_mut(&key.0) else {
                return false;
            };
            !planned.contains(key)
                && now < *end.get_or_insert_with(|| self.wake_at(now + HOLD))
                && set.elements.insert(key.1)
        });
        state
            .elements
            .extend(planned.into_iter().map(|key| (key, None)));
        ruleset
    }

    fn wake_at(&self, time: Instant) -> Instant {
        let filter = self.queues.filter.clone();
        tokio::spawn(async move {
            tokio::time::sleep_until(time).await;
            filter.enqueue(FilterKey::Ruleset);
        });
        time
    }

    /// Whether the surplus subnets may leave the set.
    pub(crate) fn begin_removal(&self, ruleset: &Ruleset) -> bool {
        let (wanted, mut state) = (subnets(ruleset), self.lock());
        let is_safe = (state.routed.as_ref()).is_some_and(|routed| routed.is_subset(&wanted));
        if is_safe {
            state.guarded.retain(|subnet| wanted.contains(subnet));
        }
        is_safe
    }

    /// Records that the set has the ruleset's subnets.
    pub(crate) fn set_written(&self, ruleset: &Ruleset) {
        let (wanted, mut state) = (subnets(ruleset), self.lock());
        if !wanted.is_subset(&state.guarded) {
            state.guarded.extend(wanted);
            self.queues.port.enqueue(PortKey::Kernel);
        }
    }
}

#[cfg(test)]
mod tests {
    use model::Family;
    use model::kernel::KernelEntry;
    use model::nft::AddressSet;

    use super::*;

    /// The plan of a network that is advertised.
    fn advertised() -> (Ruleset, Entries) {
        let subnet: Prefix = "10.150.0.0/16".parse().unwrap();
        let set = AddressSet {
            family: Family::V4,
            elements: [subnet].into(),
        };
        let ruleset = Ruleset {
            sets: [("advertised-udn-subnets-v4".to_owned(), set)].into(),
            ..Ruleset::default()
        };
        let rule = |to| {
            let key = KernelKey::Rule {
                preference: VRF_RULE_PREFERENCE,
                selector: RuleSelector::To(to),
                table: 1007,
            };
            (key, KernelEntry::Rule { local: false })
        };
        let masquerade = "169.254.0.12/32".parse().unwrap();
        (ruleset, [rule(subnet), rule(masquerade)].into())
    }

    #[tokio::test(start_paused = true)]
    async fn a_withdrawn_subnet_stays_closed_for_the_hold() {
        let (isolation, (ruleset, _)) = (HostIsolation::new(Queues::default()), advertised());
        let mut withdrawn = ruleset.clone();
        for set in withdrawn.sets.values_mut() {
            set.elements.clear();
        }
        // The second advertisement restarts the hold.
        for plan in [&ruleset, &withdrawn, &ruleset, &withdrawn, &withdrawn] {
            assert_eq!(isolation.with_withdrawn(plan), ruleset);
            tokio::time::advance(HOLD / 2).await;
        }
        assert_eq!(isolation.with_withdrawn(&withdrawn), withdrawn);
    }

    #[test]
    fn the_set_has_a_subnet_for_as_long_as_its_rule_may_exist() {
        let isolation = HostIsolation::new(Queues::default());
        let ((ruleset, entries), withdrawn) = (advertised(), Ruleset::default());
        assert!(!isolation.begin_removal(&withdrawn), "after a restart");
        isolation.rules_removed(&withdrawn);
        for _ in 0..2 {
            let allowed = isolation.begin_rules(&ruleset, &entries);
            assert_eq!(allowed.map(|allowed| allowed.len()), Some(1));
            isolation.set_written(&ruleset);
            assert_eq!(isolation.begin_rules(&ruleset, &entries), None);

            assert!(!isolation.begin_removal(&withdrawn));
            isolation.rules_removed(&withdrawn);
            assert!(isolation.begin_removal(&withdrawn));
        }
    }
}
