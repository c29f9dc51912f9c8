//! Whether a subnet is still advertised according to the node's FRRNodeState, for agents without access to bgpd.
//! In: the last read of the object. Out: the answer that bgpd would give, as far as the object proves it.
//! Invariant: only a missing object, or a complete configuration without the subnet, can end a wait.
//! Not here: reading the object (the node-agent), and how long to wait (`withdrawal`).

use model::Prefix;

use crate::adopt::reply::Reply;
use crate::adopt::running_config::RunningConfig;

/// The result of the last read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Report {
    /// The first read has not finished.
    Pending,
    /// The object or its CRD does not exist, or frr-agent has never seen FRR run.
    NoFrr,
    /// The read failed with this error.
    Unreadable(String),
    /// The object was read.
    Read {
        /// `status.runningConfig`.
        config: RunningConfig,
        /// frr-k8s updates the status up to 30 seconds after a reload. frr-agent updates it immediately.
        is_delayed: bool,
        /// The last reload succeeded. A failed one is retried, so the configuration can change at any time.
        is_reloaded: bool,
    },
}

impl Report {
    /// The report for an object with this label `app.kubernetes.io/managed-by`, running configuration and last reload result.
    #[must_use]
    pub fn of(writer: Option<&str>, running_config: &str, last_reload: Option<&str>) -> Self {
        let is_delayed = writer != Some("noverlay");
        // frr-agent keeps the last configuration that it saw. frr-k8s clears it whenever its controller starts.
        if running_config.is_empty() && !is_delayed {
            return Self::NoFrr;
        }
        Self::Read {
            config: RunningConfig::parse(running_config),
            is_delayed,
            is_reloaded: last_reload == Some("success"),
        }
    }

    /// `was_advertised`: an earlier answer during this wait was that the network is advertised.
    pub(super) fn reply(&self, vrf: Option<&str>, subnet: &Prefix, was_advertised: bool) -> Reply {
        match self {
            Self::Pending | Self::Unreadable(_) => Reply::Unknown,
            Self::NoFrr => Reply::NotRunning,
            Self::Read {
                config,
                is_delayed,
                is_reloaded,
            } => match config.originates(vrf, subnet) {
                None => Reply::Unknown,
                Some(true) => Reply::Advertised,
                Some(false) if *is_reloaded && (was_advertised || !is_delayed) => {
                    Reply::NotAdvertised
                }
                // The status has no timestamp and may predate the advertisement. A minute covers two updates by frr-k8s.
                Some(false) => Reply::Silent,
            },
        }
    }

    /// What an administrator needs to know about a wait that depends on this report.
    pub(super) fn explanation(&self) -> Option<String> {
        let text = match self {
            Self::NoFrr => return None,
            Self::Unreadable(error) => format!("cannot read this node's FRRNodeState: {error}"),
            Self::Pending | Self::Read { .. } => "FRR's sockets are not accessible, so status.runningConfig of this node's FRRNodeState must show the withdrawal; if FRR no longer runs on the node, delete that object".to_owned(),
        };
        Some(text)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use model::NetworkName;

    use super::*;
    use crate::adopt::requests::{RequestId, Tagged};
    use crate::adopt::timers::WITHDRAWAL;
    use crate::adopt::withdrawal::{Answers, Request, Withdrawal};

    const ADVERTISED: &str =
        "router bgp 64512\n address-family ipv4 unicast\n  network 10.128.1.0/24\nexit\n!\nend\n";
    const WITHDRAWN: &str = "router bgp 64512\nexit\n!\nend\n";
    const START: Duration = Duration::ZERO;
    const HOUR: Duration = Duration::from_secs(3600);

    fn frr_k8s(running: &str) -> Report {
        Report::of(None, running, Some("success"))
    }

    fn frr_agent(running: &str, reload: &str) -> Report {
        Report::of(Some("noverlay"), running, Some(reload))
    }

    /// A rollback of the default network by an agent without FRR's sockets.
    fn rollback() -> impl FnMut(Duration, &Report) -> bool {
        let (id, network) = (RequestId::default(), NetworkName::default_network());
        let mut withdrawal = Withdrawal::new(id, START);
        let subnet = "10.128.1.0/24".parse().unwrap();
        let request = Request {
            vrf: None,
            subnets: vec![subnet],
        };
        move |now, report| {
            let value = [(subnet, Reply::NoSocket)].into();
            let answers = Answers {
                networks: [(network.clone(), Tagged { id, value })].into(),
                node_state: Some(report.clone()),
            };
            let replies = withdrawal.replies(&network, &request, &answers);
            withdrawal.waits(now, &replies, false)
        }
    }

    #[test]
    fn the_wait_lasts_until_the_status_shows_the_withdrawal() {
        let mut waits = rollback();
        assert!(waits(START, &frr_k8s(ADVERTISED)));
        assert!(waits(HOUR, &frr_k8s(ADVERTISED)));
        assert!(!waits(HOUR, &frr_k8s(WITHDRAWN)));
    }

    #[test]
    fn an_unreadable_empty_or_truncated_status_never_ends_the_wait() {
        for report in [
            Report::Pending,
            Report::Unreadable("forbidden".to_owned()),
            frr_k8s(""),
            frr_agent("router bgp 64512\n... 900 bytes more\n", "success"),
        ] {
            let mut waits = rollback();
            assert!(waits(START, &report) && waits(HOUR, &report), "{report:?}");
        }
    }

    #[test]
    fn a_status_that_may_be_outdated_is_trusted_after_a_minute() {
        for report in [frr_k8s(WITHDRAWN), frr_agent(WITHDRAWN, "failed: timeout")] {
            let mut waits = rollback();
            let times = [START, WITHDRAWAL - Duration::from_secs(1), WITHDRAWAL];
            let found = times.map(|now| waits(now, &report));
            assert_eq!(found, [true, true, false], "{report:?}");
        }
    }

    #[test]
    fn a_node_without_frr_or_with_a_current_status_does_not_wait() {
        for report in [
            Report::NoFrr,
            frr_agent("", "failed: FRR does not run"),
            frr_agent(WITHDRAWN, "success"),
        ] {
            assert!(!rollback()(START, &report), "{report:?}");
        }
    }

    #[test]
    fn deleting_a_leftover_object_ends_the_wait_after_a_minute() {
        let mut waits = rollback();
        assert!(waits(START, &frr_k8s(ADVERTISED)));
        assert!(waits(START, &Report::NoFrr));
        assert!(!waits(WITHDRAWAL, &Report::NoFrr));
    }

    #[test]
    fn a_failed_read_is_explained_and_a_missing_object_is_not() {
        let failed = Report::Unreadable("forbidden".to_owned());
        let text = failed.explanation().unwrap();
        assert!(text.contains("FRRNodeState: forbidden"), "{text}");
        assert_eq!(Report::NoFrr.explanation(), None);
    }
}
