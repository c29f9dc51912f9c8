//! Reports each problem of a Service once, as a log line and an event on the Service.

use std::collections::{BTreeMap, BTreeSet};

use agent_core::Context;
use agent_core::events;
use k8s_openapi::api::core::v1::Service;
use model::ObjectKey;
use model::intent::Event;
use model::problem::Problem;

pub(crate) struct Problems {
    reported: BTreeMap<ObjectKey, BTreeSet<Problem>>,
    events: events::Queue,
}

impl Problems {
    pub(crate) fn new(context: &Context) -> Self {
        Self {
            reported: BTreeMap::new(),
            // Users may select these events by their released source.
            events: events::queue_from(&context.kube, &context.node, "noverlay-node-agent"),
        }
    }

    /// The number of Services with problems.
    pub(crate) fn len(&self) -> usize {
        self.reported.len()
    }

    pub(crate) fn services(&self) -> impl Iterator<Item = ObjectKey> {
        self.reported.keys().cloned()
    }

    pub(crate) fn update(&mut self, key: &ObjectKey, uid: &str, problems: BTreeSet<Problem>) {
        let old = self.reported.remove(key).unwrap_or_default();
        for problem in problems.difference(&old) {
            tracing::warn!(reason = problem.reason, "{problem}");
            let event = Event {
                warning: true,
                reason: problem.reason,
                message: problem.message.clone(),
            };
            self.events.publish::<Service>(key, uid, &event);
        }
        if !problems.is_empty() {
            self.reported.insert(key.clone(), problems);
        }
    }
}
