//! Reconnects BGP sessions in which both ends wait for the other.
//!
//! During a graceful restart, bgpd stops connecting after one failed attempt, because it expects the restarted peer to connect.
//! If the session broke without a restart, such as when the hold timer expired, the peer expects the same. The session would then
//! stay down for the whole restart time, and lose its routes at the end of it.

use std::time::Duration;

use frr_edge::Frr;
use telemetry::Chain;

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
    /// The `pause` between two checks does not grow with the load, because hold timers mostly expire on busy nodes.
    pub(crate) async fn run(self, pause: Duration) {
        let mut waiting = Waiting::default();
        loop {
            tokio::time::sleep(pause).await;
            if self.owner.frr_k8s() {
                continue;
            }
            let due = waiting.due(self.read().await);
            if !due.is_empty() {
                self.reconnect(&due).await;
            }
        }
    }

    /// The sessions that wait now. Other tasks report a daemon that does not answer.
    async fn read(&self) -> Vec<Session> {
        let neighbors = self.frr.neighbors().await.unwrap_or_default();
        neighbors
            .into_iter()
            .filter(|(_, details)| details.waits_for_restarted_peer())
            .map(|(session, _)| (session.vrf, session.peer))
            .collect()
    }

    async fn reconnect(&self, due: &[Session]) {
        let _no_reload = self.reloads.query().await;
        // A handshake may have begun during a reload, and must not be interrupted.
        let mut sessions = self.read().await;
        sessions.retain(|session| due.contains(session));
        if sessions.is_empty() {
            return;
        }
        tracing::info!(?sessions, "connecting to peers in graceful restart");
        if let Err(error) = self.frr.reconnect(&sessions).await {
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
