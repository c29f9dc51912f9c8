//! Three delays that protect a network's traffic while its rows change.
//! In: the network's step, what is requested or observed, and the time. Out: whether each rule or row is wanted now.
//! Invariant: a restart shortens none of them for a network that is not steered yet. Not here: the rules and rows (`external`, `north`).

use std::time::Duration;

use model::nb::Columns;

use crate::adopt::steps::{Part, Step};
use crate::adopt::timers::{MASQUERADE_HOLD, NAT_HOLD, ROUTE_PROPAGATION};

/// Delays egress with pod addresses until external routers have had time to learn the return routes.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct EgressDelay {
    ends: Option<Duration>,
}

impl EgressDelay {
    /// The delay for a network that an earlier process left at `step`.
    pub(super) fn recovered(step: Step) -> Self {
        let ends = (step == Step::Steering).then_some(Duration::ZERO);
        Self { ends }
    }

    /// The remaining time; `None` if the network is not steered.
    pub(super) fn remaining(&mut self, now: Duration, is_steered: bool) -> Option<Duration> {
        self.ends = is_steered.then(|| self.ends.unwrap_or(now + ROUTE_PROPAGATION));
        self.ends.map(|ends| ends.saturating_sub(now))
    }
}

/// Keeps the host's masquerade rule until OVN sends no egress traffic to the host. Otherwise pod addresses would leave the node.
#[derive(Debug, Clone, Copy, Default)]
pub(super) enum MasqueradeHold {
    #[default]
    Off,
    Requested,
    Held {
        since: Duration,
    },
}

impl MasqueradeHold {
    /// Whether the rule is wanted. `policies` is how much of the planned policies and sets is in effect.
    pub(super) fn update(
        &mut self,
        now: Duration,
        is_requested: bool,
        step: Step,
        policies: Option<Part>,
    ) -> bool {
        let since = match *self {
            _ if is_requested => {
                *self = Self::Requested;
                return true;
            }
            Self::Off => return false,
            Self::Requested => now,
            Self::Held { since } => since,
        };
        let is_current = now.saturating_sub(since) >= MASQUERADE_HOLD;
        let stays = step > Step::Absent && !(is_current && policies == Some(Part::Whole));
        *self = if stays {
            Self::Held { since }
        } else {
            Self::Off
        };
        stays
    }
}

/// OVN-Kubernetes' SNAT rows for a network, including recently deleted ones. A row that is re-created without its exemption would
/// translate pod-to-pod traffic.
#[derive(Debug, Clone, Default)]
pub(super) struct NatHold {
    /// Each row, and since when it is missing.
    rows: Vec<(Columns, Option<Duration>)>,
}

impl NatHold {
    /// Records the rows that exist now.
    pub(super) fn observe(&mut self, now: Duration, rows: Option<&Vec<Columns>>) {
        let rows = rows.map_or(&[][..], Vec::as_slice);
        self.rows.retain_mut(|(old, missing)| {
            let mut current = rows.iter();
            let is_replaced = current.any(|row| row.get("logical_ip") == old.get("logical_ip"));
            !is_replaced && now.saturating_sub(*missing.get_or_insert(now)) < NAT_HOLD
        });
        self.rows.extend(rows.iter().map(|row| (row.clone(), None)));
    }

    pub(super) fn rows(&self) -> Vec<Columns> {
        self.rows.iter().map(|(row, _)| row.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use model::nb::Value;

    use super::*;

    #[test]
    fn the_egress_delay_starts_with_steering_and_again_after_a_rollback() {
        let mut delay = EgressDelay::recovered(Step::Ready);
        for start in [Duration::ZERO, ROUTE_PROPAGATION * 5] {
            assert_eq!(delay.remaining(start, false), None);
            assert_eq!(delay.remaining(start, true), Some(ROUTE_PROPAGATION));
            let left = delay.remaining(start + ROUTE_PROPAGATION / 3, true);
            assert_eq!(left, Some(ROUTE_PROPAGATION * 2 / 3));
            let left = delay.remaining(start + ROUTE_PROPAGATION * 2, true);
            assert_eq!(left, Some(Duration::ZERO));
        }
    }

    #[test]
    fn a_network_that_an_earlier_process_steered_has_no_egress_delay() {
        let mut delay = EgressDelay::recovered(Step::Steering);
        assert_eq!(delay.remaining(Duration::ZERO, true), Some(Duration::ZERO));
    }

    #[test]
    fn the_host_masquerades_until_ovn_sends_it_no_egress_traffic() {
        use Part::{Gone, Partial, Whole};
        let mut hold = MasqueradeHold::default();
        for (second, is_requested, step, policies, expected, why) in [
            (0, false, Step::Steering, Whole, false, "never requested"),
            (0, true, Step::Steering, Whole, true, "requested"),
            (0, false, Step::Steering, Whole, true, "old feedback"),
            (90, false, Step::Steering, Partial, true, "northd hangs"),
            (90, false, Step::Steering, Whole, false, "rows are gone"),
            (90, true, Step::Steering, Whole, true, "requested again"),
            (90, false, Step::Host, Gone, true, "rollback"),
            (90, false, Step::Absent, Gone, false, "rolled back"),
        ] {
            let now = Duration::from_secs(second);
            let found = hold.update(now, is_requested, step, Some(policies));
            assert_eq!(found, expected, "{why}");
        }
    }

    #[test]
    fn a_deleted_nat_row_counts_for_a_minute_and_a_changed_one_is_replaced() {
        let row = |subnet: &str, to: &str| {
            Columns::from(
                [("logical_ip", subnet), ("external_ip", to)]
                    .map(|(name, text)| (name, Value::Text(text.to_owned()))),
            )
        };
        let (v4, v6) = (row("10.1.0.0/24", "a"), row("fd00::/64", "a"));
        let changed = row("fd00::/64", "b");
        let mut hold = NatHold::default();
        hold.observe(Duration::ZERO, Some(&vec![v4.clone(), v6]));
        let rows = vec![changed.clone()];
        hold.observe(NAT_HOLD * 2, Some(&rows));
        assert_eq!(hold.rows(), [v4, changed]);
        hold.observe(NAT_HOLD * 3, Some(&rows));
        assert_eq!(hold.rows(), rows);
    }
}
