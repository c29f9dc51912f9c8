//! The channel through which the loops tell the planning task what they applied in adopt mode.
//! In: the result of each loop's pass. Out: a copy of the latest results, and a wake-up for the planning task.
//! Invariant: an unchanged result wakes nobody. Not here: what the results mean (`plan_node::adopt::feedback`).

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use model::NetworkName;
use model::route::ForeignRoute;
use plan_node::Plan;
use plan_node::adopt::feedback::{Applied, Dropped, Feedback as Results, HostPart};
use plan_node::adopt::steps::{Part, Step};

use crate::planned::FactsChanged;

/// The loops' latest results; cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Feedback {
    results: Arc<Mutex<Results>>,
    facts: FactsChanged,
}

impl Feedback {
    pub(crate) fn new(facts: FactsChanged) -> Self {
        Self {
            results: Arc::default(),
            facts,
        }
    }

    fn lock(&self) -> MutexGuard<'_, Results> {
        self.results.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn note(&self, change: impl FnOnce(&mut Results) -> bool) {
        if change(&mut self.lock()) {
            self.facts.note();
        }
    }

    /// Records a pass over a part of the host.
    pub(crate) fn note_host(&self, part: HostPart, plan: &Plan, applied: Applied) {
        self.note(|results| results.note_pass(part, &plan.steps, plan.is_complete(), applied));
    }

    /// Records what third-party chains drop now.
    pub(crate) fn note_dropped(&self, dropped: Dropped) {
        self.note(|results| results.note_dropped(dropped));
    }

    /// Records a pass over a network's rows, for a plan with this step.
    pub(crate) fn note_rows(
        &self,
        network: &NetworkName,
        step: Step,
        untracked: Part,
        steering: Part,
    ) {
        self.note(|results| results.note_rows(network, step, untracked, steering));
    }

    /// Records whether the kernel has BGP routes to other nodes' pods of a network.
    pub(crate) fn note_routes(&self, network: &NetworkName, exist: bool) {
        self.note(|results| results.note_routes(network, exist));
    }

    /// Records which non-BGP route, if any, diverts traffic for this node's own pods.
    pub(crate) fn note_conflicting_route(
        &self,
        network: &NetworkName,
        route: Option<&ForeignRoute>,
    ) {
        self.note(|results| results.note_conflicting_route(network, route));
    }

    /// Forgets deleted networks and returns the rest.
    pub(crate) fn read(&self, exists: impl Fn(&NetworkName) -> bool) -> Results {
        let mut results = self.lock();
        results.retain(exists);
        results.clone()
    }
}
