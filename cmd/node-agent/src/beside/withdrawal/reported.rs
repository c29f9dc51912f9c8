//! Whether a subnet is still advertised according to the node's FRRNodeState, for agents without access to bgpd.
//! In: the last read of the object. Out: the answer that bgpd would give, as far as the object proves it.
//! Invariant: only a missing object, or a complete configuration without the subnet, can end a wait.
//! Not here: reading the object (`node_state`).

use model::Prefix;
use tokio::sync::watch;

use super::Heard;
use crate::beside::node_state::Report;

/// Follows the FRRNodeState from the first question until [`Reported::stop`].
pub(in crate::beside) struct Reported {
    follow: Box<dyn Fn() -> watch::Receiver<Report> + Send + Sync>,
    reports: Option<watch::Receiver<Report>>,
}

impl Reported {
    pub(in crate::beside) fn new(
        follow: impl Fn() -> watch::Receiver<Report> + Send + Sync + 'static,
    ) -> Self {
        Self {
            follow: Box::new(follow),
            reports: None,
        }
    }

    /// `was_announced`: an earlier answer during this wait was that the network is advertised.
    pub(super) fn ask(&mut self, vrf: Option<&str>, subnet: &Prefix, was_announced: bool) -> Heard {
        let reports = self.reports.get_or_insert_with(&self.follow);
        match &*reports.borrow() {
            Report::Pending | Report::Unreadable(_) => Heard::Unknown,
            Report::NoFrr => Heard::CannotAsk,
            Report::Read {
                config,
                is_delayed,
                is_reloaded,
            } => match config.originates(vrf, subnet) {
                None => Heard::Unknown,
                Some(true) => Heard::Announced,
                Some(false) if *is_reloaded && (was_announced || !is_delayed) => {
                    Heard::NotAnnounced
                }
                // The status has no timestamp and may predate the advertisement. A minute covers two updates by frr-k8s.
                Some(false) => Heard::Silent,
            },
        }
    }

    pub(super) fn stop(&mut self) {
        self.reports = None;
    }

    pub(super) fn explanation(&self) -> Option<String> {
        let text = match &*self.reports.as_ref()?.borrow() {
            Report::NoFrr => return None,
            Report::Unreadable(error) => format!("cannot read this node's FRRNodeState: {error}"),
            Report::Pending | Report::Read { .. } => "FRR's sockets are not accessible, so status.runningConfig of this node's FRRNodeState must show the withdrawal; if FRR no longer runs on the node, delete that object".to_owned(),
        };
        Some(text)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use frr_edge::Frr;
    use model::NetworkName;
    use serde_json::json;

    use super::super::{WAITED, Withdrawal};
    use super::*;

    const ADVERTISED: &str =
        "router bgp 64512\n address-family ipv4 unicast\n  network 10.128.1.0/24\nexit\n!\nend\n";
    const WITHDRAWN: &str = "router bgp 64512\nexit\n!\nend\n";
    const HOUR: Duration = Duration::from_secs(3600);

    fn report(labels: &serde_json::Value, running: &str, reload: &str) -> Report {
        let object = json!({
            "apiVersion": "frrk8s.metallb.io/v1beta1", "kind": "FRRNodeState",
            "metadata": {"name": "n1", "labels": labels}, "spec": {},
            "status": {"runningConfig": running, "lastReloadResult": reload},
        });
        Report::of(&serde_json::from_value(object).unwrap())
    }

    fn frr_k8s(running: &str) -> Report {
        report(&json!({}), running, "success")
    }

    fn frr_agent(running: &str, reload: &str) -> Report {
        let labels = json!({"app.kubernetes.io/managed-by": "noverlay"});
        report(&labels, running, reload)
    }

    /// A rollback of the default network by an agent without FRR's sockets.
    struct Rollback {
        withdrawal: Withdrawal,
        reports: watch::Sender<Report>,
    }

    impl Rollback {
        fn new() -> Self {
            let reports = watch::Sender::new(Report::Pending);
            let source = reports.clone();
            let frr = Frr::new("/nowhere".into(), "/nowhere".into());
            let withdrawal = Withdrawal::new(frr, Reported::new(move || source.subscribe()));
            Self {
                withdrawal,
                reports,
            }
        }

        async fn waits(&mut self, report: Report) -> bool {
            self.reports.send_replace(report);
            self.withdrawal.begin(HOUR);
            let (network, subnets) = (
                NetworkName::default_network(),
                ["10.128.1.0/24".parse().unwrap()],
            );
            self.withdrawal
                .is_awaited(&network, None, &subnets, false)
                .await
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_wait_lasts_until_the_status_shows_the_withdrawal() {
        let mut rollback = Rollback::new();
        assert!(rollback.waits(frr_k8s(ADVERTISED)).await);
        tokio::time::advance(HOUR).await;
        assert!(rollback.waits(frr_k8s(ADVERTISED)).await);
        assert!(!rollback.waits(frr_k8s(WITHDRAWN)).await);
    }

    #[tokio::test(start_paused = true)]
    async fn an_unreadable_empty_or_truncated_status_never_ends_the_wait() {
        for report in [
            Report::Pending,
            Report::Unreadable("forbidden".to_owned()),
            frr_k8s(""),
            frr_agent("router bgp 64512\n... 900 bytes more\n", "success"),
        ] {
            let mut rollback = Rollback::new();
            assert!(rollback.waits(report.clone()).await, "{report:?}");
            tokio::time::advance(HOUR).await;
            assert!(rollback.waits(report.clone()).await, "{report:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_status_that_may_be_outdated_is_trusted_after_a_minute() {
        for report in [frr_k8s(WITHDRAWN), frr_agent(WITHDRAWN, "failed: timeout")] {
            let mut rollback = Rollback::new();
            assert!(rollback.waits(report.clone()).await, "{report:?}");
            tokio::time::advance(WAITED - Duration::from_secs(1)).await;
            assert!(rollback.waits(report.clone()).await, "{report:?}");
            tokio::time::advance(Duration::from_secs(1)).await;
            assert!(!rollback.waits(report.clone()).await, "{report:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_without_frr_or_with_a_current_status_does_not_wait() {
        for report in [
            Report::NoFrr,
            frr_agent("", "failed: FRR does not run"),
            frr_agent(WITHDRAWN, "success"),
        ] {
            assert!(!Rollback::new().waits(report.clone()).await, "{report:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn deleting_a_leftover_object_ends_the_wait_after_a_minute() {
        let mut rollback = Rollback::new();
        assert!(rollback.waits(frr_k8s(ADVERTISED)).await);
        assert!(rollback.waits(Report::NoFrr).await);
        tokio::time::advance(WAITED).await;
        assert!(!rollback.waits(Report::NoFrr).await);
    }

    #[tokio::test(start_paused = true)]
    async fn the_object_is_followed_and_explained_only_during_a_wait() {
        let (mut rollback, network) = (Rollback::new(), NetworkName::default_network());
        assert!(rollback.reports.is_closed());
        assert!(
            rollback
                .waits(Report::Unreadable("forbidden".to_owned()))
                .await
        );
        rollback.withdrawal.forget(&NetworkName::from("red"));
        let explanation = rollback.withdrawal.explanation(&network).unwrap();
        assert!(
            explanation.contains("FRRNodeState: forbidden"),
            "{explanation}"
        );
        rollback.withdrawal.forget(&network);
        assert!(rollback.reports.is_closed());
        assert_eq!(rollback.withdrawal.explanation(&network), None);
    }
}
