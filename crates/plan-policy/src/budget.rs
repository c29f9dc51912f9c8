//! Limits what the policies of one namespace, and those of all namespaces, may add to a node's databases.
//!
//! A policy is charged when it is planned, so the policies that are already applied take precedence over a new one.

use std::collections::BTreeMap;

const MAX_ROWS: usize = 20_000;
const MAX_ENTRIES: usize = 400_000;
const MAX_ADDRESSES: usize = 2_000_000;
/// The node's limits, in percent of those. One namespace leaves a third for the others.
const NODE_PERCENT: usize = 150;
/// What a namespace gets even on a node that has reached its limits.
const RESERVED_PERCENT: usize = 1;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Cost {
    /// See `Policy::rows`.
    pub(crate) rows: usize,
    /// See `Policy::entries`.
    pub(crate) entries: usize,
    /// The members of address sets. A set counts for each use, because each use has its own flows.
    pub(crate) addresses: usize,
    /// Those of the uses that no other policy can share.
    pub(crate) own_addresses: usize,
}

impl Cost {
    fn combine(self, other: Self, with: fn(usize, usize) -> usize) -> Self {
        Self {
            rows: with(self.rows, other.rows),
            entries: with(self.entries, other.entries),
            addresses: with(self.addresses, other.addresses),
            own_addresses: with(self.own_addresses, other.own_addresses),
        }
    }

    /// For each dimension, the limit that it exceeds if that is scaled to `percent`.
    fn excess(self, percent: usize) -> [Option<String>; 3] {
        let limits = [
            (self.entries, MAX_ENTRIES, "peers and ports"),
            (self.rows, MAX_ROWS, "rules and selectors"),
            (self.addresses, MAX_ADDRESSES, "pod addresses"),
        ];
        limits.map(|(used, limit, unit)| {
            let limit = limit / 100 * percent;
            (used > limit).then(|| format!("{limit} {unit}"))
        })
    }
}

/// The cost of the applied policies.
#[derive(Debug, Default)]
pub(crate) struct Budget {
    namespaces: BTreeMap<String, Cost>,
    node: Cost,
}

impl Budget {
    fn used(&self, namespace: &str) -> Cost {
        self.namespaces.get(namespace).copied().unwrap_or_default()
    }

    pub(crate) fn addresses_left(&self, namespace: &str) -> usize {
        MAX_ADDRESSES.saturating_sub(self.used(namespace).addresses)
    }

    /// Why the namespace cannot afford a policy.
    pub(crate) fn problem(&self, namespace: &str, cost: Cost) -> Option<String> {
        let excess = self
            .used(namespace)
            .combine(cost, usize::saturating_add)
            .excess(100)
            .into_iter()
            .flatten()
            .next()?;
        Some(format!(
            "spec: the policies of namespace {namespace} expand to more than {excess} on one node; use fewer or narrower peers"
        ))
    }

    /// Why the node cannot afford a policy. `shared` are the addresses of all rules that can be shared, including the policy's.
    pub(crate) fn node_problem(
        &self,
        namespace: &str,
        cost: Cost,
        shared: usize,
    ) -> Option<String> {
        let own = self.used(namespace).combine(cost, usize::saturating_add);
        let mut all = self.node.combine(cost, usize::saturating_add);
        // Rules with several protocols have more terms than their namespace pays for.
        all.addresses = all.addresses.min(all.own_addresses.saturating_add(shared));
        let mut limits = all
            .excess(NODE_PERCENT)
            .into_iter()
            .zip(own.excess(RESERVED_PERCENT));
        let excess = limits.find_map(|(node, reserve)| reserve.and(node))?;
        Some(format!(
            "spec: the policies of all namespaces expand to more than {excess} on one node, and namespace {namespace} has used its reserved part; use fewer or narrower peers"
        ))
    }

    pub(crate) fn charge(&mut self, namespace: &str, cost: Cost) {
        self.change(namespace, cost, usize::saturating_add);
    }

    pub(crate) fn refund(&mut self, namespace: &str, cost: Cost) {
        self.change(namespace, cost, usize::saturating_sub);
    }

    fn change(&mut self, namespace: &str, cost: Cost, with: fn(usize, usize) -> usize) {
        self.node = self.node.combine(cost, with);
        let used = self.used(namespace).combine(cost, with);
        if used == Cost::default() {
            self.namespaces.remove(namespace);
        } else {
            self.namespaces.insert(namespace.to_owned(), used);
        }
    }
}
