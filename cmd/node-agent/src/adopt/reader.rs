//! The two ends of a background reader: requests go in, answers come out.
//! In: the latest requests. Out: the latest answers, and a wake-up for the planning task when they change.
//! Invariant: the planning task's end never waits. Not here: matching answers to requests (`plan_node::adopt::requests`).

use std::time::Duration;

use tokio::sync::watch;

use crate::planned::FactsChanged;

/// The planning task's end.
pub(super) struct Reader<Q, A> {
    requests: watch::Sender<Q>,
    answers: watch::Receiver<A>,
}

/// The background task's end.
pub(super) struct Task<Q, A> {
    requests: watch::Receiver<Q>,
    answers: watch::Sender<A>,
    facts: FactsChanged,
}

pub(super) fn channel<Q: Default, A: Default>(facts: &FactsChanged) -> (Reader<Q, A>, Task<Q, A>) {
    let (requests, answers) = (watch::Sender::default(), watch::Sender::default());
    let (requested, answered) = (requests.subscribe(), answers.subscribe());
    let reader = Reader {
        requests,
        answers: answered,
    };
    let task = Task {
        requests: requested,
        answers,
        facts: facts.clone(),
    };
    (reader, task)
}

/// Stores a value and returns whether it differs from the last one.
fn replace<T: PartialEq>(channel: &watch::Sender<T>, value: T) -> bool {
    channel.send_if_modified(|old| std::mem::replace(old, value) != *old)
}

impl<Q: PartialEq, A: Clone> Reader<Q, A> {
    pub(super) fn request(&self, requests: Q) {
        replace(&self.requests, requests);
    }

    pub(super) fn answers(&self) -> A {
        self.answers.borrow().clone()
    }
}

impl<Q: Clone + Default + PartialEq, A: PartialEq> Task<Q, A> {
    pub(super) fn requests(&mut self) -> Q {
        self.requests.borrow_and_update().clone()
    }

    pub(super) fn publish(&self, answers: A) {
        if replace(&self.answers, answers) {
            self.facts.note();
        }
    }

    /// Waits until the requests change. While there are any, waits for `interval` at most.
    pub(super) async fn wait(&mut self, interval: Duration) {
        let is_idle = *self.requests.borrow() == Q::default();
        let changed = async {
            if self.requests.changed().await.is_err() {
                // The daemon is stopping.
                std::future::pending::<()>().await;
            }
        };
        if is_idle {
            changed.await;
        } else {
            let _ = tokio::time::timeout(interval, changed).await;
        }
    }
}
