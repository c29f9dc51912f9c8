//! Suggests the tunnel fallback if the underlay does not carry pod traffic in build mode.
//! In: the findings. Out: the same findings with more advice.
//! Invariant: it adds no finding, because routers between subnets may have the pod routes from elsewhere.

use std::collections::BTreeSet;

use model::cause::{Cause, Step};
use model::{Family, Prefix};
use plan_cluster::fabric::roles::Role;
use settings::OvnTopology;

use super::evidence::Evidence;
use super::finding::{Finding, list};

/// Follows a fix that changes the underlay.
pub(crate) const FALLBACK_ADVICE: &str =
    "Or set [no-overlay] fallback = geneve to tunnel the traffic that the underlay does not carry.";
const PEER_WITH_ROUTERS: &str = "The routers between the subnets need the pod routes: peer with them, and set [no-overlay] routing = unmanaged.";

pub(super) fn suggest_fallback(evidence: &Evidence<'_>, findings: &mut [Finding]) {
    if !evidence
        .nodes()
        .any(|node| node.mode == Some(OvnTopology::Build))
    {
        return;
    }
    let has_tunnels = evidence
        .nodes()
        .any(|node| node.routes.is_some_and(|report| !report.tunnels.is_empty()));
    let advice = if has_tunnels {
        "Until then, this traffic needs the Geneve tunnels (UDP port 6081)."
    } else {
        FALLBACK_ADVICE
    };
    for finding in findings {
        let is_dropped = [Cause::NoReply, Cause::NoPeerReplies].contains(&finding.kind());
        let is_unrouted = finding.kind() == Cause::PeersUnreachable
            || (finding.kind() == Cause::RouteMissing && finding.step == Step::KernelRoute);
        if !is_dropped && !is_unrouted {
            continue;
        }
        if let Some(subnets) = fabric_subnets(evidence, finding) {
            finding.message += &format!("; managed routing spans the subnets {subnets}");
            finding.fix = format!("{PEER_WITH_ROUTERS} {advice}");
            "docs/troubleshooting.md#nodes-are-on-different-segments".clone_into(&mut finding.docs);
        } else if is_dropped {
            finding.fix = format!("{} {advice}", finding.fix);
        }
    }
}

/// The subnets of the finding's pair of nodes, or else of the whole managed fabric, if there are several in one IP family.
fn fabric_subnets(evidence: &Evidence<'_>, finding: &Finding) -> Option<String> {
    let subnets: BTreeSet<Prefix> = evidence
        .nodes()
        .filter(|node| Role::of(&node.node).is_some())
        .filter(|node| finding.peer.is_none() || finding.nodes().any(|name| name == node.name))
        .flat_map(|node| node.node.primary.known().into_iter().flatten())
        .map(|address| address.subnet())
        .collect();
    Family::ALL.into_iter().find_map(|family| {
        let own = subnets.iter().filter(|subnet| subnet.family() == family);
        let own: Vec<String> = own.map(Prefix::to_string).collect();
        (own.len() > 1).then(|| list(&own))
    })
}
