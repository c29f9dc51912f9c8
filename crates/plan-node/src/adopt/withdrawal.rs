//! How long a rollback waits for FRR to withdraw a network's subnets. The host's rules and the nftables guard stay meanwhile.
//! In: bgpd's replies for each subnet, and the time. Out: whether to wait.
//! Invariant: no reply means waiting; a bgpd that exits within a minute of advertising a subnet gets a minute.
//! Not here: asking bgpd (the node-agent), and reading an FRRNodeState in its place (`node_state`).

use std::collections::BTreeMap;
use std::time::Duration;

use model::{NetworkName, Prefix};

use crate::NetworkView;
use crate::adopt::node_state::Report;
pub use crate::adopt::reply::Reply;
use crate::adopt::tagged::{ByNetwork, RequestId, answer};
use crate::adopt::timers::WITHDRAWAL;

/// The subnets to ask bgpd about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// The VRF of a user-defined network.
    pub vrf: Option<String>,
    /// The node's subnets of the network.
    pub subnets: Vec<Prefix>,
}

impl Request {
    pub(super) fn of(view: NetworkView<'_>) -> Self {
        Self {
            vrf: view.share.vrf.as_ref().map(|vrf| vrf.device.clone()),
            subnets: view.share.host_subnets.clone(),
        }
    }
}

/// The latest replies.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Answers {
    /// bgpd's replies, by network and subnet.
    pub networks: ByNetwork<BTreeMap<Prefix, Reply>>,
    /// The node's FRRNodeState, which is read after the first [`Reply::NoSocket`].
    pub node_state: Option<Report>,
}

/// One wait for one network.
#[derive(Debug, Clone, Copy)]
pub(super) struct Withdrawal {
    pub(super) id: RequestId,
    since: Duration,
    last_advertised: Option<Duration>,
    /// The first silence since the network was last advertised.
    first_silent: Option<Duration>,
}

impl Withdrawal {
    pub(super) fn new(id: RequestId, now: Duration) -> Self {
        Self {
            id,
            since: now,
            last_advertised: None,
            first_silent: None,
        }
    }

    /// The reply for each requested subnet. Replies from before this wait do not count.
    pub(super) fn replies(
        &self,
        network: &NetworkName,
        request: &Request,
        answers: &Answers,
    ) -> Vec<Reply> {
        let replies = answer(&answers.networks, network, self.id);
        let report = answers.node_state.as_ref().unwrap_or(&Report::Pending);
        let (vrf, was_advertised) = (request.vrf.as_deref(), self.last_advertised.is_some());
        let reply = |subnet: &Prefix| match replies.and_then(|replies| replies.get(subnet)) {
            Some(Reply::NoSocket) => report.reply(vrf, subnet, was_advertised),
            // The peers of a hung bgpd keep its routes, and it may resume with them.
            Some(Reply::Silent) => Reply::Unknown,
            Some(reply) => *reply,
            None => Reply::Unknown,
        };
        request.subnets.iter().map(reply).collect()
    }

    /// Whether to keep waiting. `is_ovn_kubernetes`: OVN-Kubernetes routes or advertises the network, perhaps permanently.
    pub(super) fn waits(
        &mut self,
        now: Duration,
        replies: &[Reply],
        is_ovn_kubernetes: bool,
    ) -> bool {
        let says = |reply: Reply| replies.contains(&reply);
        let is_recent =
            |at: Option<Duration>| at.is_some_and(|at| now.saturating_sub(at) < WITHDRAWAL);
        if says(Reply::Advertised) {
            (self.last_advertised, self.first_silent) = (Some(now), None);
        } else if says(Reply::Silent) {
            self.first_silent = self.first_silent.or(Some(now));
        }
        let waits = says(Reply::Advertised)
            || says(Reply::Unknown)
            || (says(Reply::Silent) && is_recent(self.first_silent))
            // Peers may keep the routes of a bgpd that has exited, and it may come back with them.
            || (says(Reply::NotRunning) && is_recent(self.last_advertised));
        waits && (!is_ovn_kubernetes || is_recent(Some(self.since)))
    }
}

#[cfg(test)]
mod tests {
    use super::Reply::{Advertised, NotAdvertised, NotRunning, Silent, Unknown};
    use super::*;
    use crate::adopt::requests::Tagged;

    /// A wait that starts at second 0.
    fn wait(is_ovn_kubernetes: bool) -> impl FnMut(u64, &[Reply]) -> bool {
        let mut withdrawal = Withdrawal::new(RequestId::default(), Duration::ZERO);
        move |second, replies| {
            withdrawal.waits(Duration::from_secs(second), replies, is_ovn_kubernetes)
        }
    }

    #[test]
    fn an_undated_node_state_gets_a_minute_from_then_on() {
        let mut waits = wait(false);
        for second in 0..140 {
            let reply = if second <= 70 { Advertised } else { Silent };
            assert_eq!(waits(second, &[reply]), second < 131, "{second}");
        }
        assert!(waits(140, &[Advertised]));
        assert!(waits(140, &[Silent]));
        assert!(!waits(140, &[NotAdvertised]));
    }

    #[test]
    fn one_subnet_is_enough_and_a_bgpd_that_never_ran_is_not_awaited() {
        for (replies, expected) in [
            (&[NotAdvertised, Advertised][..], true),
            (&[NotAdvertised, Silent], true),
            (&[NotAdvertised, NotRunning], false),
            (&[NotRunning], false),
            (&[], false),
        ] {
            assert_eq!(wait(false)(0, replies), expected, "{replies:?}");
        }
    }

    #[test]
    fn a_network_of_ovn_kubernetes_is_awaited_for_a_minute_at_most() {
        let mut waits = wait(true);
        let found = [0, 59, 60].map(|second| waits(second, &[Advertised]));
        assert_eq!(found, [true, true, false]);
        assert!(wait(false)(60, &[Advertised]));
        let mut later = Withdrawal::new(RequestId::default(), WITHDRAWAL);
        assert!(later.waits(WITHDRAWAL, &[Advertised], true));
    }

    #[test]
    fn a_bgpd_that_exits_after_advertising_gets_a_minute() {
        let mut waits = wait(false);
        assert!(!waits(0, &[NotRunning]));
        assert!(waits(0, &[Advertised]));
        for second in 0..=60 {
            assert_eq!(waits(second, &[NotRunning]), second < 60, "{second}");
        }
    }

    #[test]
    fn a_bgpd_that_starts_without_its_configuration_and_exits_again_is_awaited() {
        let mut waits = wait(false);
        assert!(waits(0, &[Advertised]));
        for second in 0..60 {
            let is_up = second % 5 == 3;
            let reply = if is_up { NotAdvertised } else { NotRunning };
            assert_eq!(waits(second, &[reply]), !is_up, "{second}");
        }
        assert!(!waits(60, &[NotRunning]));
    }

    #[test]
    fn intermittent_silence_gets_a_minute_in_total() {
        let mut waits = wait(false);
        for second in 0..70 {
            let is_silent = second % 2 == 1;
            let reply = if is_silent { Silent } else { NotAdvertised };
            let expected = is_silent && second < 61;
            assert_eq!(waits(second, &[reply]), expected, "{second}");
        }
    }

    #[test]
    fn a_subnet_without_a_reply_is_awaited_indefinitely() {
        let mut waits = wait(false);
        assert!((0..100).all(|second| waits(second, &[Unknown])));
        assert!(waits(100, &[NotAdvertised, Unknown]));
        assert!(!waits(100, &[NotAdvertised]));
    }

    #[test]
    fn silence_and_a_reply_from_an_earlier_wait_do_not_count() {
        let (red, mut ids) = (NetworkName::from("red"), RequestId::default());
        let [v4, v6, hung] =
            ["10.150.1.0/24", "fd00::/64", "fd01::/64"].map(|text| text.parse().unwrap());
        let request = Request {
            vrf: None,
            subnets: vec![v4, v6, hung],
        };
        let (id, value) = (ids.issue(), [(v4, NotAdvertised), (hung, Silent)].into());
        let answers = Answers {
            networks: [(red.clone(), Tagged { id, value })].into(),
            node_state: None,
        };
        let replies = |id| Withdrawal::new(id, Duration::ZERO).replies(&red, &request, &answers);
        assert_eq!(replies(id), [NotAdvertised, Unknown, Unknown]);
        assert_eq!(replies(ids.issue()), [Unknown; 3]);
    }
}
