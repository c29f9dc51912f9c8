//! The kernel's rules and routes beside OVN-Kubernetes.
//! In: the plan's part, the kernel. Out: our rules and routes, where one of them differs; what came of it.
//! Invariant: what somebody takes away by hand comes back; what others have at our preferences stays, and then nothing of ours comes.
//! Not here: which entries (`plan_node::beside`), how the kernel is changed (`netlink::steering`).

use std::collections::BTreeSet;
use std::sync::Arc;

use agent_core::readiness::{Failing, Outcome};
use model::steering::Entries;
use netlink::steering::{self, SteeringError};
use plan_node::adopt::feedback::{Applied, HostPart};
use plan_node::adopt::status::rules_in_use;
use reconcile::{Action, Reconciler};
use telemetry::{Chain, Readiness, WarnOnce};
use tokio::sync::watch;

use crate::feedback::Feedback;
use crate::keys::PortKey;
use crate::planned::Planned;

/// How many changes one pass logs. A failure can add a route for every peer.
const LOGGED: usize = 20;

/// Reconciles them.
pub(crate) struct SteeringReconciler {
    planned: watch::Receiver<Option<Arc<Planned>>>,
    feedback: Feedback,
    /// What was last brought about.
    stood: Option<Entries>,
    warned: WarnOnce<()>,
    failing: Failing<()>,
}

impl SteeringReconciler {
    pub(crate) fn new(
        planned: watch::Receiver<Option<Arc<Planned>>>,
        feedback: Feedback,
        readiness: Readiness,
    ) -> Self {
        Self {
            planned,
            feedback,
            stood: None,
            warned: WarnOnce::default(),
            failing: Failing::new("rules", readiness),
        }
    }

    /// Brings the kernel to what is wanted; the words for what keeps it from being so. `is_all`: what is not wanted goes; else a network
    /// may have it that is not known yet.
    async fn kernel(
        &mut self,
        wanted: &Entries,
        is_all: bool,
    ) -> Result<Option<String>, SteeringError> {
        let steered = steering::apply(wanted, is_all).await?;
        for change in steered.done.iter().take(LOGGED) {
            tracing::info!(change, "updated the kernel configuration");
        }
        if steered.done.len() > LOGGED {
            let count = steered.done.len() - LOGGED;
            tracing::info!(count, "made more changes to the kernel configuration");
        }
        let stood = self.stood.replace(wanted.clone());
        if stood.as_ref() == Some(wanted) && !steered.done.is_empty() {
            tracing::warn!("noverlay's ip rules or routes were changed externally, repaired them");
        }
        Ok(rules_in_use(&steered.taken, steered.is_table_taken)
            .filter(|_| *wanted != Entries::default()))
    }
}

impl Reconciler for SteeringReconciler {
    type Key = PortKey;

    async fn keys(&mut self) -> Option<Vec<PortKey>> {
        Some(vec![PortKey::Kernel])
    }

    /// Never cancelled by the loop.
    async fn reconcile(&mut self, key: &PortKey) -> Action {
        if *key != PortKey::Kernel {
            return Action::Done;
        }
        let Some(planned) = self.planned.borrow().clone() else {
            return Action::AwaitChange;
        };
        let plan = &planned.plan;
        let (applied, action) = match self.kernel(&plan.steering, plan.is_complete()).await {
            Ok(None) => {
                self.warned.clear(&());
                (Applied::Stands, Action::Done)
            }
            Ok(Some(in_the_way)) => {
                self.warned.warn((), in_the_way.clone());
                (Applied::Broken(in_the_way), Action::AwaitChange)
            }
            Err(error) => {
                let text = format!("cannot reconcile ip rules and routes: {}", Chain(&error));
                self.warned.warn((), text.clone());
                (Applied::Broken(text), Action::Requeue)
            }
        };
        let outcome = match (&applied, action) {
            (Applied::Stands, _) => Outcome::Well,
            (_, Action::Requeue) => Outcome::Failed,
            (_, _) => Outcome::Blocked,
        };
        self.feedback.note_host(HostPart::Rules, plan, applied);
        self.failing.note(&(), outcome, &BTreeSet::from([()]));
        action
    }
}
