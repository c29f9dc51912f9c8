//! Checks whether egress nodes are alive, much faster than their Ready condition.
//!
//! A refused connection counts as an answer: the kernel translates, and needs no agent for that.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::net::IpAddr;
use std::time::Duration;

use plan_cluster::egress::Liveness;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout_at};

/// OVN-Kubernetes' port for this check, which firewalls may already allow.
const PORT: u16 = 9107;
const INTERVAL: Duration = Duration::from_millis(400);
/// These span more than the second in which BFD routes around a failed link.
const ATTEMPTS: u32 = 4;

/// One task per node, which ends when its entry is dropped.
#[derive(Default)]
pub(crate) struct Prober(BTreeMap<IpAddr, (watch::Receiver<Option<bool>>, JoinSet<()>)>);

impl Prober {
    /// Probes exactly `targets` from now on, and returns the results so far.
    pub(crate) fn follow(
        &mut self,
        targets: &BTreeSet<IpAddr>,
        changed: impl Fn() + Clone + Send + 'static,
    ) -> Liveness {
        self.0.retain(|address, _| targets.contains(address));
        for address in targets.iter().copied() {
            self.0.entry(address).or_insert_with(|| {
                let (sender, result) = watch::channel(None);
                let (mut task, changed) = (JoinSet::new(), changed.clone());
                task.spawn(monitor(move || answers(address), move |is_alive| {
                    if sender.send_replace(Some(is_alive)) != Some(is_alive) {
                        if !is_alive {
                            tracing::warn!(%address, "an egress node is down, or a firewall blocks its TCP port {PORT}");
                        }
                        changed();
                    }
                }));
                (result, task)
            });
        }
        let answers = self
            .0
            .iter()
            .filter_map(|(address, (result, _))| Some((*address, (*result.borrow())?)));
        Liveness {
            answers: answers.collect(),
            local: targets.iter().copied().find(|address| is_local(*address)),
        }
    }
}

/// Connecting a UDP socket sends nothing.
fn is_local(address: IpAddr) -> bool {
    std::net::UdpSocket::bind((address, 0))
        .and_then(|socket| socket.connect((address, PORT)))
        .is_ok()
}

async fn answers(address: IpAddr) -> bool {
    TcpStream::connect((address, PORT))
        .await
        .err()
        .is_none_or(|error| error.kind() == ErrorKind::ConnectionRefused)
}

async fn monitor<F: Future<Output = bool>>(probe: impl Fn() -> F, mut report: impl FnMut(bool)) {
    let mut failures = 0_u32;
    loop {
        let next = Instant::now() + INTERVAL;
        let is_alive = timeout_at(next, probe()).await == Ok(true);
        failures = if is_alive {
            0
        } else {
            failures.saturating_add(1)
        };
        if is_alive || failures >= ATTEMPTS {
            report(is_alive);
        }
        sleep_until(next).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_node_survives_a_second_of_silence_but_not_two() {
        let (start, mut failed_at) = (Instant::now(), Vec::new());
        let probe = || async move {
            matches!(start.elapsed().as_secs(), 0 | 2 | 3) || std::future::pending().await
        };
        let report =
            |is_alive: bool| failed_at.extend((!is_alive).then(|| start.elapsed().as_millis()));
        assert!(
            timeout_at(start + Duration::from_millis(5900), monitor(probe, report))
                .await
                .is_err()
        );
        assert_eq!(failed_at, [5600]);
    }
}
