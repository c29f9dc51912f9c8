//! Writes the changes of several networks in one transaction.
//!
//! A new Node changes every network, and ovn-northd recomputes everything for each transaction that adds routes.
//! This step only saves work: each network's own pass follows, and writes or reports whatever is left.

use std::sync::Arc;

use model::diff::Diff;
use model::nb::{self, Owner};
use ovsdb::Transaction;
use telemetry::Chain;

use super::{Found, NorthReconciler, PassError, datapaths, is_known};
use crate::planned::Planned;
use crate::transact::transact;

impl NorthReconciler {
    /// Writes the networks that have changed since the last plan, if there are several.
    pub(super) async fn write_together(&mut self, planned: &Arc<Planned>) {
        let previous = self.combined.replace(Arc::clone(planned));
        let is_new = previous
            .as_ref()
            .is_none_or(|old| !Arc::ptr_eq(old, planned));
        // Adopt mode must know when each network's rows take effect.
        if !is_new || self.feedback.is_some() {
            return;
        }
        let changed = planned.plan.north.iter().filter(|(owner, rows)| {
            let before = previous.as_ref().and_then(|old| old.plan.north.get(owner));
            **owner != Owner::Node && is_known(owner, planned) && before != Some(rows)
        });
        let owners = Vec::from_iter(changed.map(|(owner, _)| owner));
        if owners.len() > 1
            && let Err(error) = self.write_all(&owners, planned).await
        {
            tracing::debug!("writing the networks separately: {}", Chain(&error));
        }
    }

    async fn write_all(
        &mut self,
        owners: &[&Owner],
        planned: &Arc<Planned>,
    ) -> Result<(), PassError> {
        // The networks' rows refer to the node's.
        if planned.plan.north.contains_key(&Owner::Node) {
            self.rows(&Owner::Node, planned).await?;
        }
        let mut all = Transaction::new(ovn::north::DATABASE);
        let mut found = None;
        for &owner in owners {
            // All diffs must start from the same rows.
            if found.is_none() {
                found = self.look(owner, planned)?;
            }
            let own = found
                .as_ref()
                .and_then(|found| self.transaction_of(owner, planned, found));
            if let Some(own) = own {
                all = own
                    .operations()
                    .iter()
                    .cloned()
                    .fold(all, Transaction::push);
                self.queues.north.enqueue(owner.clone());
            }
        }
        if !all.operations().is_empty() {
            transact("north", &self.north, &all, &self.transactions).await?;
        }
        Ok(())
    }

    /// `None` if nothing differs, or if the network needs its own pass: switches and routers are created and deleted in order.
    fn transaction_of(
        &self,
        owner: &Owner,
        planned: &Planned,
        found: &Found,
    ) -> Option<Transaction> {
        let rows = planned.plan.north.get(owner)?;
        let wanted = self.wanted(owner, planned, rows, &found.named).ok()?;
        let mut diff = Diff::between(found.north.of(owner), &wanted, nb::satisfies);
        diff.delete
            .retain(|(_, key)| !planned.plan.is_anothers(owner, key));
        if datapaths::are_changed(&diff) {
            return None;
        }
        let comment = format!("noverlay node-agent topology of {owner}");
        let transaction = ovn::encode::topology(&diff, &found.north, owner, &comment).ok()?;
        if transaction.operations().is_empty() {
            return None;
        }
        self.tell(owner, &wanted, &diff);
        Some(transaction)
    }
}
