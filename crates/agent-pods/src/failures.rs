//! Decides whether failed ADD requests are a fault of the node, and reports it.
//! In: the result of each ADD. Out: the fault `CniRequestsFailing` and its gauge.
//! Invariant: one namespace's own errors never raise the fault, and it clears without another request.
//! Not here: exhausted subnets (`addresses`), and failed DELs, which the sweep completes.

use std::collections::BTreeMap;
use std::time::Duration;

use cni_protocol::{Code, Failure};
use prometheus::IntGauge;
use telemetry::{Fault, Faults};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// The number of consecutive failures that raises the fault.
const MIN_FAILURES: usize = 3;
/// The time that they must span. A burst of requests during a database restart is shorter.
const MIN_SPAN: Duration = Duration::from_secs(10);
/// Failures are forgotten after this time without another. It covers a request's timeouts and the kubelet's retry.
const EXPIRY: Duration = Duration::from_secs(120);

/// The error until the networks are known.
pub(crate) fn starting() -> Failure {
    Failure::try_again("the node-agent is not ready: it has not read its Node and networks yet")
}

/// A failed ADD, by what it implies for other pods.
#[derive(Debug)]
pub(crate) enum AddError {
    /// OVN, Open vSwitch or the node-agent failed, as it would for any pod.
    Node(Failure),
    /// The API server or the plugin failed. The cause may be one tenant's, such as an admission webhook.
    Ambiguous(Failure),
    /// The pod's namespace has no usable network, or its annotations are invalid.
    Namespace(Failure),
}

impl From<Failure> for AddError {
    fn from(failure: Failure) -> Self {
        Self::Node(failure)
    }
}

impl AddError {
    pub(crate) fn failure(&self) -> &Failure {
        let (Self::Node(failure) | Self::Ambiguous(failure) | Self::Namespace(failure)) = self;
        failure
    }
}

#[derive(Debug)]
struct Streak {
    first: Instant,
    last: Instant,
    count: usize,
    /// The error that made the streak persistent. It stays, because each new message causes an API write.
    cause: Option<String>,
}

/// The failures since the last successful ADD: ambiguous ones by namespace, and the node's under `None`.
#[derive(Debug, Default)]
pub(crate) struct Failures(BTreeMap<Option<String>, Streak>);

impl Failures {
    /// Records the result of an ADD.
    pub(crate) fn record(&mut self, namespace: &str, error: Option<&AddError>, now: Instant) {
        let (key, failure) = match error {
            None => return self.0.clear(),
            Some(AddError::Namespace(_)) => return,
            Some(AddError::Node(failure)) => (None, failure),
            Some(AddError::Ambiguous(failure)) => (Some(namespace.to_owned()), failure),
        };
        // These concern one pod, or have their own fault.
        if [Code::REFUSED, Code::DAMAGED, Code::SUBNET_EXHAUSTED].contains(&failure.code) {
            return;
        }
        self.0.retain(|_, streak| now < streak.last + EXPIRY);
        let streak = self.0.entry(key).or_insert(Streak {
            first: now,
            last: now,
            count: 0,
            cause: None,
        });
        streak.last = now;
        streak.count += 1;
        if streak.count >= MIN_FAILURES && now >= streak.first + MIN_SPAN {
            streak.cause.get_or_insert_with(|| failure.msg.clone());
        }
    }

    /// The fault's message, and when to decide again.
    fn fault(&self, now: Instant) -> Option<(String, Instant)> {
        let mut persistent = self.0.iter().filter_map(|(namespace, streak)| {
            let (cause, expires) = (streak.cause.as_ref()?, streak.last + EXPIRY);
            (now < expires).then_some((namespace, cause, expires))
        });
        // The node's streak sorts first. A namespace's counts only together with another.
        let (namespace, cause, mut expires) = persistent.next()?;
        if namespace.is_some() {
            expires = expires.min(persistent.next()?.2);
        }
        let cause = model::text::abridged(cause, 500);
        Some((format!("CNI ADD requests keep failing: {cause}"), expires))
    }
}

/// Keeps the fault and its gauge up to date.
pub(crate) async fn report(
    mut failures: watch::Receiver<Failures>,
    faults: Faults,
    gauge: IntGauge,
) {
    loop {
        let now = Instant::now();
        let (message, expires) = failures.borrow_and_update().fault(now).unzip();
        gauge.set(i64::from(message.is_some()));
        faults.set(Fault::CniRequestsFailing, message);
        tokio::select! {
            Ok(()) = failures.changed() => {}
            () = sleep_until(expires.unwrap_or(now)), if expires.is_some() => {}
            else => return,
        }
    }
}

#[cfg(test)]
mod tests;
