//! Reports once that OVN-Kubernetes' own route advertisements are on.
//! In: the evidence, and the findings so far. Out: one finding for all nodes that report it.
//! Invariant: no finding then recommends a RouteAdvertisements. OVN-Kubernetes would serve it and stop SNAT.

use model::Cause;

use super::evidence::Evidence;
use super::finding::{Finding, list};

pub(super) fn merge(evidence: &Evidence<'_>, findings: &mut Vec<Finding>) {
    let reports = evidence
        .nodes()
        .filter_map(|node| Some((node.name, node.ovn_advertisements()?)));
    let (nodes, messages): (Vec<&str>, Vec<String>) = reports.unzip();
    let Some(message) = messages.first() else {
        return;
    };
    let cause = Cause::RouteAdvertisementsEnabled;
    findings.retain(|finding| ![cause, Cause::NoRouteAdvertisements].contains(&finding.kind()));
    findings.push(match nodes.as_slice() {
        [node] => Finding::new(cause, message).on(node),
        _ => Finding::new(cause, format!("on {}: {message}", list(&nodes))),
    });
}
