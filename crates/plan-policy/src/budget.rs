//! Limits what all policies of one namespace may add to a node's databases.
//!
//! A policy is charged when it is planned, so the policies that are already applied take precedence over a new one.

use std::collections::BTreeMap;

const MAX_ROWS: usize = 20_000;
const MAX_ENTRIES: usize = 400_000;
const MAX_ADDRESSES: usize = 2_000_000;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Cost {
    /// See `Policy::rows`.
    pub(crate) rows: usize,
    /// See `Policy::entries`.
    pub(crate) entries: usize,
    /// The members of address sets. A set counts for each use, because each use has its own flows.
    pub(crate) addresses: usize,
}

/// The cost of the applied policies, by namespace.
#[derive(Debug, Default)]
pub(crate) struct Budget(BTreeMap<String, Cost>);

impl Budget {
    fn used(&self, namespace: &str) -> Cost {
        self.0.get(namespace).copied().unwrap_or_default()
    }

    pub(crate) fn addresses_left(&self, namespace: &str) -> usize {
        MAX_ADDRESSES.saturating_sub(self.used(namespace).addresses)
    }

    /// Why the namespace cannot afford a policy.
    pub(crate) fn problem(&self, namespace: &str, cost: Cost) -> Option<String> {
        let excess = if self.used(namespace).entries + cost.entries > MAX_ENTRIES {
            format!("{MAX_ENTRIES} peers and ports")
        } else if self.used(namespace).rows + cost.rows > MAX_ROWS {
            format!("{MAX_ROWS} rules and selectors")
        } else if cost.addresses > self.addresses_left(namespace) {
            format!("{MAX_ADDRESSES} pod addresses")
        } else {
            return None;
        };
        Some(format!(
            "spec: the policies of namespace {namespace} expand to more than {excess} on one node; use fewer or narrower peers"
        ))
    }

    pub(crate) fn charge(&mut self, namespace: &str, cost: Cost) {
        let used = self.0.entry(namespace.to_owned()).or_default();
        used.rows += cost.rows;
        used.entries += cost.entries;
        used.addresses += cost.addresses;
    }

    pub(crate) fn refund(&mut self, namespace: &str, cost: Cost) {
        let Some(used) = self.0.get_mut(namespace) else {
            return;
        };
        used.rows = used.rows.saturating_sub(cost.rows);
        used.entries = used.entries.saturating_sub(cost.entries);
        used.addresses = used.addresses.saturating_sub(cost.addresses);
        if *used == Cost::default() {
            self.0.remove(namespace);
        }
    }
}
