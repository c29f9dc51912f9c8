//! Keeps a new row out of the ovn-northd iteration that sees the deletion of its predecessor.
//!
//! ovn-northd 26.03.1 crashes if one iteration replaces a load balancer or its group under the same UUID, or replaces one switch
//! or router by another. A writer therefore waits before such a creation. Port groups are refilled instead (`port_groups`),
//! because a wait would leave their pods open.

use std::collections::BTreeSet;

use ovsdb::{Client, ClientConfig};

use crate::sequence;

/// The number of deletions after which the next write waits anyway, so that they can be forgotten.
const REMEMBERED: usize = 10_000;

/// The deletions that ovn-northd may not have processed yet. Rows with the same key must not replace each other.
#[derive(Debug)]
pub struct Reuse<K> {
    counters: ClientConfig,
    deleted: BTreeSet<K>,
}

impl<K: Ord> Reuse<K> {
    /// Takes the address of the Northbound database.
    #[must_use]
    pub fn new(north: &ClientConfig) -> Self {
        Self {
            counters: ClientConfig {
                tables: vec![sequence::monitor()],
                ..north.clone()
            },
            deleted: BTreeSet::new(),
        }
    }

    /// Returns when a transaction that creates and deletes these keys may be sent.
    pub async fn before(&mut self, created: &[K], deleted: Vec<K>) {
        if self.deleted.len() > REMEMBERED || created.iter().any(|key| self.deleted.contains(key)) {
            sequence::processed(&Client::connect(self.counters.clone()), None).await;
            self.deleted.clear();
        }
        self.deleted.extend(deleted);
    }
}
