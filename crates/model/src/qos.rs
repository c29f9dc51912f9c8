//! Plans the QoS rules of a pod switch. EgressQoS builds on its marks (`plan-egress`).
//!
//! OVN applies only the first matching rule in each direction, and gives each rule its own meter.
//! Invariant: no packet matches both a limit and a mark in one direction. Limits match a pod's port, and marks match packets
//! on their way out to the router. A limit therefore needs one meter, and hides no mark.

use crate::numbers::{mark, qos};

const TO_PORT: &str = "to-lport";
/// In kilobits. A meter would drop every offloaded 64 KiB segment if its burst were smaller than that.
const MIN_BURST: u32 = 1100;

/// A row of the table `QoS`.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Rule {
    /// The pipeline.
    pub direction: &'static str,
    /// The priority.
    pub priority: i64,
    /// The match.
    pub matches: String,
    /// The packet mark to set.
    pub mark: Option<u32>,
    /// The column `bandwidth`.
    pub bandwidth: Vec<(&'static str, i64)>,
}

impl Rule {
    /// Limits what a pod receives, in kbit/s.
    #[must_use]
    pub fn ingress_limit(port: &str, rate: u32) -> Self {
        Self::limit(TO_PORT, format!("outport == \"{port}\""), rate)
    }

    /// Limits what a pod sends, in kbit/s.
    #[must_use]
    pub fn egress_limit(port: &str, rate: u32) -> Self {
        Self::limit("from-lport", format!("inport == \"{port}\""), rate)
    }

    fn limit(direction: &'static str, matches: String, rate: u32) -> Self {
        // TCP reaches the rate only if the burst outlasts a retransmission timeout.
        let burst = MIN_BURST.max(rate / 2);
        Self {
            direction,
            priority: qos::LIMIT,
            matches,
            mark: None,
            bandwidth: vec![("rate", rate.into()), ("burst", burst.into())],
        }
    }

    /// Exempts traffic from its EgressIP. `to_router` is the switch's port to the router.
    ///
    /// `traffic` sees a Service's endpoint. If the switch has a stateful ACL, it also sees the sender's conntrack state.
    #[must_use]
    pub fn exempt(to_router: &str, traffic: &str) -> Self {
        Self {
            direction: TO_PORT,
            priority: qos::EXEMPT,
            matches: format!("outport == \"{to_router}\" && {traffic}"),
            mark: Some(mark::EGRESS_EXEMPT),
            bandwidth: Vec::new(),
        }
    }

    /// Overrides [`Self::exempt`] for traffic that may enter a tunnel, where the userspace datapath drops marked packets.
    #[must_use]
    pub fn unmarked(to_router: &str, traffic: &str) -> Self {
        Self {
            priority: qos::UNMARKED,
            mark: Some(0),
            ..Self::exempt(to_router, traffic)
        }
    }
}
