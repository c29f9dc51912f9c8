//! The step `probe` of a Geneve network in build mode, from the nodes' tunnel probes.

use api::node_routes::NetworkRoutes;
use model::Cause;

use super::answer::{Delivery, Step, StepName};
use super::network::Carrier;
use super::walk::Walk;
use crate::diagnosis::NodeEvidence;

/// A probe is a round trip, so either node's result counts.
pub(super) fn is_down(a: &NodeEvidence<'_>, b: &NodeEvidence<'_>) -> bool {
    a.has_lost_tunnel_to(b) || b.has_lost_tunnel_to(a)
}

/// Whether a report lists the path to `peer` as too narrow, or counts more narrow paths than it lists.
fn may_be_narrow(report: Option<&NetworkRoutes>, peer: &str) -> bool {
    let narrow = report.and_then(api::reports::narrow_paths);
    narrow.is_some_and(|narrow| {
        narrow.nodes.contains(&peer) || narrow.count != i32::try_from(narrow.nodes.len()).ok()
    })
}

impl Walk<'_> {
    /// `None` if the probes do not show whether packets pass.
    pub(super) fn tunnel(&self) -> Option<(Step, Delivery)> {
        let (from, to, step) = (self.from.node, self.to.node, StepName::Probe);
        let network = &self.context.network;
        if network.carrier != Carrier::Overlay || self.ends().iter().any(|e| e.endpoint.is_host()) {
            return None;
        }
        if is_down(from, to) {
            let evidence = format!(
                "probes through the Geneve tunnel between {} and {} get no reply",
                from.name, to.name
            );
            return Some((
                step.failed(Cause::TunnelDown.name(), evidence),
                Delivery::Lost,
            ));
        }
        // Only a joining node reports itself at once, so both reports are needed.
        let (own, theirs) = from.tunnels().zip(to.tunnels())?;
        let is_complete = own.network == theirs.network && own.unnamed + theirs.unnamed == 0;
        // The probed network says nothing about the ports of a Layer 2 network, or about a network that is not built.
        let is_alike = network.is_layer3 && self.ends().iter().all(|end| end.is_built());
        // The probes are small.
        if may_be_narrow(self.from.report, to.name) || may_be_narrow(self.to.report, from.name) {
            return None;
        }
        let evidence = format!(
            "{} answers {} through the Geneve tunnel (probed in network {})",
            to.name, from.name, own.network
        );
        (is_complete && is_alike).then(|| (step.passed(evidence), Delivery::Tunnel))
    }
}
