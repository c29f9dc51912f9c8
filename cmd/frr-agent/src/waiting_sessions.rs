//! Reconnects BGP sessions in which both ends wait for the other.
//!
//! During a graceful restart, bgpd stops connecting after one failed attempt, because it expects the restarted peer to connect.
//! If the session broke without a restart, such as when the hold timer expired, the peer expects the same. The session would then
//! stay down for the whole restart time, and lose its routes at the end of it.

use std::time::Duration;

use frr_edge::Frr;
use telemetry::Chain;
use tokio::time::Instant;

use crate::beside::Beside;
use crate::mgmtd;

/// A VRF and a neighbor.
type Session = (String, String);

/// The sessions that waited at the last check, and got no connection attempt then.
#[derive(Default)]
struct Waiting(Vec<Session>);

impl Waiting {
    /// Returns the sessions that have waited at two consecutive checks. Most restarted peers connect sooner.
    fn due(&mut self, now: Vec<Session>) -> Vec<Session> {
        let (due, new) = now.into_iter().partition(|one| self.0.contains(one));
        self.0 = new;
        due
    }
}

/// Checks bgpd's sessions periodically.
pub(crate) struct Monitor {
    pub(crate) frr: Frr,
    pub(crate) reloads: mgmtd::Access,
    pub(crate) owner: Beside,
}

impl Monitor {
    /// `pause_after` gives the time until the next check, from the duration of the last one.
    pub(crate) async fn run(self, pause_after: fn(Duration) -> Duration) {
        let (mut waiting, mut took) = (Waiting::default(), Duration::ZERO);
        loop {
            tokio::time::sleep(pause_after(took)).await;
            let start = Instant::now();
            // Other tasks report a daemon that does not answer.
            let neighbors = self.frr.neighbors().await.unwrap_or_default();
            let now = neighbors
                .into_iter()
                .filter(|(_, details)| details.waits_for_restarted_peer())
                .map(|(session, _)| (session.vrf, session.peer));
            let due = waiting.due(now.collect());
            took = start.elapsed();
            if !due.is_empty() && !self.owner.frr_k8s() {
                self.reconnect(&due).await;
            }
        }
    }

    async fn reconnect(&self, sessions: &[Session]) {
        tracing::info!(?sessions, "connecting to peers in graceful restart");
        let _no_reload = self.reloads.query().await;
        if let Err(error) = self.frr.reconnect(sessions).await {
            tracing::warn!(error = %Chain(&error), "cannot connect to peers in graceful restart");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_is_due_at_every_second_consecutive_check() {
        let mut waiting = Waiting::default();
        let due = ["a", "", "a", "ab", "ab", "ab", "b"].map(|peers| {
            let now = peers.chars().map(|peer| (String::new(), peer.to_string()));
            String::from_iter(waiting.due(now.collect()).into_iter().map(|(_, peer)| peer))
        });
        assert_eq!(due, ["", "", "", "a", "b", "a", "b"]);
    }
}
