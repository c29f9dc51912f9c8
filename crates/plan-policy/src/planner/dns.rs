//! The planner's inputs and results for DNS names.

use std::sync::Arc;

use model::ObjectKey;

use super::Planner;
use crate::decision::{self, AdminDecision, Connection};
use crate::dns::{Group, Pattern, RuleNames};

impl Planner {
    /// Sets the DNS names of an administrator policy. They add to a rule's peers, or replace "any peer".
    pub fn set_dns_names(&mut self, key: &ObjectKey, names: RuleNames) {
        self.ranking.names.remove(key);
        self.ranking
            .names
            .extend((!names.is_empty()).then(|| (key.clone(), names)));
        self.stale.insert(key.clone());
    }

    /// Sets whether the node cannot see its pods' lookups. A Deny rule with a name then keeps matching any peer.
    pub fn set_misses_lookups(&mut self, misses: bool) {
        if std::mem::replace(&mut self.ranking.misses_lookups, misses) != misses {
            self.stale.extend(self.ranking.names.keys().cloned());
        }
    }

    /// The port groups of the last plan that have DNS names.
    #[must_use]
    pub fn dns_groups(&self) -> Vec<Arc<Group>> {
        let applied = self
            .ranking
            .names
            .keys()
            .filter_map(|key| self.applied.get(key));
        applied
            .flat_map(|applied| applied.dns.iter().cloned())
            .collect()
    }

    /// Like [`Self::decide_admin`], for a peer that has the names for which `has_name` holds. It also gets whether the rule denies.
    #[must_use]
    pub fn decide_with_names(
        &self,
        connection: &Connection<'_>,
        has_name: &dyn Fn(&Pattern, bool) -> bool,
    ) -> Option<AdminDecision> {
        let is_isolated = !self.decide(connection)?.isolating.is_empty();
        decision::decide_admin(
            &self.index,
            &self.ranking,
            connection,
            is_isolated,
            has_name,
            &mut Vec::new(),
        )
    }

    /// The rules that leave a connection to the later tiers, as a firewall's Allow does. A rule is its policy and its index.
    #[must_use]
    pub fn passing_rules(
        &self,
        connection: &Connection<'_>,
        has_name: &dyn Fn(&Pattern, bool) -> bool,
    ) -> Vec<(ObjectKey, usize)> {
        let is_isolated = self
            .decide(connection)
            .is_some_and(|decision| !decision.isolating.is_empty());
        let mut passes = Vec::new();
        decision::decide_admin(
            &self.index,
            &self.ranking,
            connection,
            is_isolated,
            has_name,
            &mut passes,
        );
        passes
    }
}
