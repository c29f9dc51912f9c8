//! Reports each problem of a Service once, as a log line and an event on the Service.

use std::collections::{BTreeMap, BTreeSet};

use agent_core::Context;
use k8s_openapi::api::core::v1::Service;
use kube_edge::events::Publisher;
use model::ObjectKey;
use model::intent::Event;
use model::problem::Problem;
use tokio::sync::mpsc;

/// The number of events that may wait. Further problems are only logged.
const QUEUE: usize = 64;

pub(crate) struct Problems {
    reported: BTreeMap<ObjectKey, BTreeSet<Problem>>,
    events: mpsc::Sender<(ObjectKey, String, Event)>,
}

impl Problems {
    /// Also returns the task that publishes the events.
    pub(crate) fn new(context: &Context) -> (Self, impl Future<Output = ()> + Send + use<>) {
        let publisher = Publisher::new(
            context.kube.clone(),
            "noverlay-node-agent",
            context.node.as_str(),
        );
        let (events, mut queue) = mpsc::channel::<(ObjectKey, String, Event)>(QUEUE);
        let task = async move {
            while let Some((key, uid, event)) = queue.recv().await {
                publisher.publish::<Service>(&key, &uid, &event).await;
            }
        };
        let reported = BTreeMap::new();
        (Self { reported, events }, task)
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
            drop(self.events.try_send((key.clone(), uid.to_owned(), event)));
        }
        if !problems.is_empty() {
            self.reported.insert(key.clone(), problems);
        }
    }
}
