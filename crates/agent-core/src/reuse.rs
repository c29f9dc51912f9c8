//! Keeps a new row out of the ovn-northd iteration that sees the deletion of its predecessor.
//!
//! ovn-northd 26.03.1 crashes if one iteration replaces a load balancer or its group under the same UUID, or replaces one switch
//! or router by another. A writer therefore waits before such a creation. Port groups are refilled instead (`port_groups`),
//! because a wait would leave their pods open.

use std::collections::BTreeSet;

use ovsdb::{Client, ClientConfig};
use tokio::task::JoinSet;

use crate::sequence;

/// The deletions that ovn-northd may not have processed yet. Rows with the same key must not replace each other.
#[derive(Debug)]
pub struct Reuse<K> {
    counters: Client,
    deleted: BTreeSet<K>,
    /// The first creation must also wait for an earlier process's deletions. Each was followed by an increment of `nb_cfg`.
    has_created: bool,
    /// Ends when ovn-northd has processed the last deletion.
    confirmation: JoinSet<()>,
}

impl<K: Ord> Reuse<K> {
    /// Takes the address of the Northbound database.
    #[must_use]
    pub fn new(north: &ClientConfig) -> Self {
        Self {
            counters: Client::connect(ClientConfig {
                tables: vec![sequence::monitor()],
                ..north.clone()
            }),
            deleted: BTreeSet::new(),
            has_created: false,
            confirmation: JoinSet::new(),
        }
    }

    /// Runs the write of a transaction that creates and deletes these keys, as soon as that is safe.
    pub async fn write<T>(
        &mut self,
        created: &[K],
        deleted: Vec<K>,
        write: impl Future<Output = T>,
    ) -> T {
        let is_first = !created.is_empty() && !std::mem::replace(&mut self.has_created, true);
        if is_first && self.is_northd_behind().await {
            sequence::processed(&self.counters, None).await;
        }
        let pending = &mut self.deleted;
        let is_confirmed = if created.iter().any(|key| pending.contains(key)) {
            self.confirmation.join_next().await
        } else {
            self.confirmation.try_join_next()
        };
        if is_confirmed.is_some() {
            pending.clear();
        }
        let result = write.await;
        // A write that has failed may still have been applied.
        if !deleted.is_empty() {
            pending.extend(deleted);
            let counters = self.counters.clone();
            self.confirmation = JoinSet::new();
            self.confirmation
                .spawn(async move { sequence::processed(&counters, None).await });
        }
        result
    }

    async fn is_northd_behind(&self) -> bool {
        let mut status = self.counters.watch();
        drop(status.wait_for(|now| now.connection.is_synced()).await);
        let read = |north: &_| sequence::translated(north, None) < sequence::written(north);
        self.counters.with_replica(read) == Some(true)
    }
}
