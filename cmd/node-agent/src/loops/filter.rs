//! The host's packet filter: our sets and chains of one nftables table.
//! In: the plan's part, the table. Out: one transaction where something differs.
//! Invariant: what somebody takes away by hand comes back; what nft spells in another way than we do is written once, not for ever.
//! Not here: which rules (`plan_node::nft`), how they are written (`host::nft`).

use std::collections::BTreeSet;
use std::sync::Arc;

use agent_core::readiness::{Failing, Outcome};
use host::firewall::Firewall;
use host::nft::{self, Held, NftError};
use model::NetworkName;
use model::nft::Ruleset;
use plan_node::adopt::feedback::{Applied, Dropped, HostPart};
use plan_node::adopt::status::drops_forwarded;
use plan_node::adopt::steps::Step;
use reconcile::{Action, Reconciler};
use telemetry::{Chain, Readiness, WarnOnce};
use tokio::sync::watch;

use crate::feedback::Feedback;
use crate::host_isolation::HostIsolation;
use crate::keys::FilterKey;
use crate::planned::Planned;

/// Reconciles it.
pub(crate) struct FilterReconciler {
    planned: watch::Receiver<Option<Arc<Planned>>>,
    /// What was written last, whether that was all, and how nft showed it then.
    written: Option<(Ruleset, bool, Held)>,
    warned: WarnOnce<FilterKey>,
    failing: Failing<FilterKey>,
    /// Beside OVN-Kubernetes: who wants to know what came of it.
    feedback: Option<Feedback>,
    /// Only in build mode.
    isolation: Option<HostIsolation>,
    is_boot_guard_deleted: bool,
}

impl FilterReconciler {
    pub(crate) fn new(
        planned: watch::Receiver<Option<Arc<Planned>>>,
        feedback: Option<Feedback>,
        isolation: Option<HostIsolation>,
        readiness: Readiness,
    ) -> Self {
        Self {
            planned,
            written: None,
            warned: WarnOnce::default(),
            failing: Failing::new("filter", readiness),
            feedback,
            isolation,
            is_boot_guard_deleted: false,
        }
    }

    /// What of others in the packet filter drops what is led past the tunnels, by network.
    async fn dropping(&self, planned: &Planned) -> Result<Dropped, NftError> {
        let plan = &planned.plan;
        let subnets = plan_node::beside::host::between(&plan.nft);
        if self.feedback.is_none() || subnets.is_empty() {
            return Ok(Dropped::new());
        }
        let mut dropped = Dropped::new();
        let firewall = Firewall::read_forward().await?;
        for (chain, lacking) in firewall.drop_policies(&subnets, None) {
            for (network, inputs) in &plan.learn {
                if let Some(text) = drops_forwarded(&chain, &lacking, &inputs.scope.cluster_subnets)
                {
                    dropped.entry(network.clone()).or_insert(text);
                }
            }
        }
        // An unreadable table must neither hide a finding nor clear the last one.
        if dropped.is_empty() {
            firewall.knows_policies()?;
        }
        Ok(dropped)
    }

    /// Writes the rules. The boot guard stays until the default network's own guard is in place.
    async fn write(&mut self, planned: &Planned) -> Result<(), Failed> {
        self.ruleset(planned).await?;
        if let Some(isolation) = &self.isolation {
            isolation.set_written(&planned.plan.nft);
        }
        let step = planned.plan.steps.get(&NetworkName::default_network());
        if !self.is_boot_guard_deleted && step >= Some(&Step::Filtered) {
            nft::delete_boot_guard().await.map_err(Failed::Writing)?;
            self.is_boot_guard_deleted = true;
        }
        Ok(())
    }

    async fn ruleset(&mut self, planned: &Planned) -> Result<(), Failed> {
        let extended = (self.isolation.as_ref()).map(|own| own.with_withdrawn(&planned.plan.nft));
        let wanted = extended.as_ref().unwrap_or(&planned.plan.nft);
        let nothing = wanted.is_empty();
        if nothing && (self.written.is_none() && !planned.plan.is_complete()) {
            return Ok(());
        }
        let held = match nft::read(wanted.table).await {
            Ok(held) => held,
            // Where nothing is wanted a host may do without the program.
            Err(NftError::Run(_)) if nothing => return Ok(()),
            Err(error) => return Err(Failed::Reading(error)),
        };
        let complete = planned.plan.is_complete()
            && (self.isolation.as_ref()).is_none_or(|own| own.begin_removal(&planned.plan.nft));
        let as_written = |(ruleset, whole, shown): &(Ruleset, bool, Held)| {
            ruleset == wanted && *whole == complete && *shown == held
        };
        if self.written.as_ref().is_some_and(as_written) {
            return Ok(());
        }
        let wrote = nft::apply(&held, wanted, complete).await;
        if !wrote.map_err(Failed::Writing)? {
            return Ok(());
        }
        tracing::info!("wrote the nftables rules");
        let shown = nft::read(wanted.table).await.map_err(Failed::Reading)?;
        // Another spelling of ours is remembered, somebody's change in between is not.
        if shown.has_the_form_of(wanted) {
            self.written = Some((wanted.clone(), complete, shown));
        }
        Ok(())
    }
}

/// At what nft failed.
enum Failed {
    Reading(NftError),
    Writing(NftError),
}

impl Failed {
    fn error(&self) -> &NftError {
        match self {
            Self::Reading(error) | Self::Writing(error) => error,
        }
    }
}

impl Reconciler for FilterReconciler {
    type Key = FilterKey;

    async fn keys(&mut self) -> Option<Vec<FilterKey>> {
        Some(vec![FilterKey::Ruleset])
    }

    /// Never cancelled by the loop; a transaction is applied whole or not at all.
    async fn reconcile(&mut self, key: &FilterKey) -> Action {
        let Some(planned) = self.planned.borrow().clone() else {
            return Action::AwaitChange;
        };
        let done = match self.write(&planned).await {
            Ok(()) => self.dropping(&planned).await.map_err(Failed::Reading),
            Err(failed) => Err(failed),
        };
        let (applied, outcome, action) = match done {
            // What others drop is theirs to change, and told in the network's condition.
            Ok(dropped) => {
                match dropped.iter().next() {
                    Some((network, why)) => {
                        let text = format!("network {network}: {why}");
                        self.warned.warn(*key, text);
                    }
                    None => self.warned.clear(key),
                }
                if let Some(feedback) = &self.feedback {
                    feedback.note_dropped(dropped);
                }
                (Applied::Stands, Outcome::Well, Action::Done)
            }
            Err(failed) => {
                let error = failed.error();
                let text = format!("cannot reconcile the nftables rules: {}", Chain(error));
                self.warned.warn(*key, text.clone());
                let applied = match failed {
                    // The kernel keeps what it has, whether nft can show it or not.
                    Failed::Reading(_) => Applied::Unknown(text),
                    Failed::Writing(_) => Applied::Broken(text),
                };
                (applied, Outcome::Failed, Action::Requeue)
            }
        };
        if let Some(feedback) = &self.feedback {
            feedback.note_host(HostPart::Filter, &planned.plan, applied);
        }
        self.failing.note(key, outcome, &BTreeSet::from([*key]));
        action
    }
}
