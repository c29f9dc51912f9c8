//! How many writes run at once, and when a pass gives up.
//! In: jobs and a function that writes one. Out: each job's result, or none if it was not tried.
//! Invariant: after a timeout or a failed webhook call, writes run one at a time. Not here: retries (`writes`).
//!
//! frr-k8s' webhook merges all objects for each node that a write selects. In a large full mesh it can validate one write within
//! its timeout, but not eight.

use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use kube_edge::WriteError;
use kube_edge::client::CALL_DEADLINE;
use tokio::time::Instant;

/// Concurrent writes while the API server and its webhooks keep up.
const AT_ONCE: usize = 8;
/// After this many calls without a response, the remaining jobs are left to the next pass.
const UNANSWERED: usize = 8;
/// A serial pass starts no job after this time. Its jobs come from one snapshot, and withdrawals wait for it to end.
const SERIAL_PASS: Duration = Duration::from_secs(30);

/// Runs the jobs in order; `serial` starts with one at a time.
///
/// The remaining jobs are also left to the next pass once timeouts have taken [`CALL_DEADLINE`] in total, so that a webhook
/// that hangs does not block status updates and deletions.
pub(super) async fn run<J, F>(
    jobs: Vec<J>,
    mut serial: bool,
    write: impl Fn(J) -> F,
) -> Vec<(J, Option<Result<(), WriteError>>)>
where
    F: Future<Output = (J, Result<(), WriteError>)>,
{
    let mut results = Vec::with_capacity(jobs.len());
    let mut jobs = jobs.into_iter();
    let mut running = FuturesUnordered::new();
    let (mut unanswered, mut lost) = (0, Duration::ZERO);
    let started = Instant::now();
    loop {
        let is_outdated = serial && started.elapsed() >= SERIAL_PASS;
        if unanswered < UNANSWERED && lost < CALL_DEADLINE && !is_outdated {
            let limit = if serial { 1 } else { AT_ONCE };
            let free = limit.saturating_sub(running.len());
            running.extend(jobs.by_ref().take(free).map(&write));
        }
        let waiting = Instant::now();
        let Some((job, result)) = running.next().await else {
            break;
        };
        if let Err(error) = &result {
            unanswered += usize::from(!error.is_answer());
            if error.is_unavailable() {
                serial = true;
                lost += waiting.elapsed();
            }
        }
        results.push((job, Some(result)));
    }
    results.extend(jobs.map(|job| (job, None)));
    results
}

#[cfg(test)]
mod tests {
    use std::cell::{Cell, RefCell};

    use model::ObjectKey;

    use super::*;

    const WEBHOOK: &str = "Internal error occurred: failed calling webhook \"a.example\": refused";

    fn response(code: u16, message: &str) -> WriteError {
        let status = kube::core::Status {
            code,
            message: message.to_owned(),
            ..kube::core::Status::default()
        };
        WriteError::Api {
            verb: "apply",
            kind: "FRRConfiguration".to_owned(),
            key: ObjectKey::new("ns", "a"),
            source: Box::new(kube::Error::Api(status.boxed())),
        }
    }

    fn timeout() -> WriteError {
        WriteError::Deadline {
            verb: "apply",
            kind: "FRRConfiguration".to_owned(),
            key: ObjectKey::new("ns", "a"),
        }
    }

    /// Runs 20 jobs of this duration. Returns how many were running when each began, and how many were not tried.
    async fn observe(
        serial: bool,
        takes: Duration,
        error: impl Fn(u32) -> Option<WriteError>,
    ) -> (Vec<u32>, usize) {
        let (running, seen) = (&Cell::new(0), &RefCell::new(Vec::new()));
        let error = &error;
        let results = run((0..20).collect(), serial, |job| async move {
            running.set(running.get() + 1);
            seen.borrow_mut().push(running.get());
            tokio::time::sleep(takes).await;
            running.set(running.get() - 1);
            (job, error(job).map_or(Ok(()), Err))
        })
        .await;
        assert_eq!(results.len(), 20);
        let untried = results.iter().filter(|(_, result)| result.is_none());
        (seen.take(), untried.count())
    }

    const QUICK: Duration = Duration::from_millis(5);

    #[tokio::test(start_paused = true)]
    async fn writes_run_one_at_a_time_after_a_timeout_or_a_failed_webhook_call() {
        let errors: [fn() -> WriteError; 4] = [
            timeout,
            || response(500, WEBHOOK),
            || response(429, "too many requests"),
            || response(504, "timeout"),
        ];
        for error in errors {
            let (seen, untried) = observe(false, QUICK, |job| (job < 7).then(error)).await;
            assert_eq!(seen.iter().max(), Some(&8));
            assert!(seen.ends_with(&[1; 11]), "{}: {seen:?}", error());
            assert_eq!(untried, 0);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_rejected_object_does_not_slow_the_others() {
        for code in [403, 422, 500] {
            let (seen, untried) = observe(false, QUICK, |_| Some(response(code, "no"))).await;
            assert!(seen.iter().skip(8).any(|running| *running > 1), "{seen:?}");
            assert_eq!(untried, 0);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn slow_writes_end_the_pass_and_a_webhook_that_hangs_ends_it_sooner() {
        let slow = Duration::from_secs(5);
        assert_eq!(observe(true, QUICK, |_| None).await, (vec![1; 20], 0));
        assert_eq!(observe(true, slow, |_| None).await, (vec![1; 6], 14));
        let hangs = |_| Some(response(500, WEBHOOK));
        assert_eq!(observe(true, slow, hangs).await, (vec![1; 2], 18));
        let (_, untried) = observe(false, CALL_DEADLINE, |_| Some(timeout())).await;
        assert_eq!(untried, 12);
    }
}
