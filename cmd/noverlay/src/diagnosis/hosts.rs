//! The faults that node-agents find on their hosts, and the progress of a migration from another CNI plugin.

use api::reports::host::{
    ADDRESSES, ALL, Check, DURING_MIGRATION, MIGRATED_LABEL, MIGRATION, PODS, PROXY, is_migrated,
};
use kube::ResourceExt;
use model::Cause;
use model::encryption::PORTS;

use super::evidence::{Evidence, NodeEvidence};
use super::explained::Effect;
use super::finding::{Finding, list};

/// A node's findings, with the symptoms that each explains.
pub(super) fn faults(node: &NodeEvidence<'_>) -> Vec<(Finding, &'static [Effect])> {
    let is_migrating = node.failed(MIGRATION.0).is_some();
    // The probes' own finding is as specific, and scripts may wait for it.
    let mut conditions = node
        .current_networks()
        .iter()
        .flat_map(|network| &network.conditions);
    let has_drops = conditions.any(|condition| condition.reason == Cause::DroppedOnHost.name());
    let effects = |cause, message: &str| -> &'static [Effect] {
        if cause == Cause::FirewallDropsPodTraffic && !has_drops {
            &[Effect::Traffic]
        } else if cause == Cause::SwitchStopped {
            &[Effect::Traffic, Effect::Tunnels]
        } else if cause == Cause::FirewallClosesPorts && closes_wireguard(message) {
            &[Effect::Routing, Effect::Traffic]
        } else if [Cause::FirewallClosesPorts, Cause::BgpPortInUse].contains(&cause) {
            &[Effect::Routing]
        } else {
            &[]
        }
    };
    let checks = ALL
        .iter()
        .filter(|check| !(is_migrating && DURING_MIGRATION.contains(check)));
    checks
        .filter_map(|(kind, cause)| {
            let condition = node.failed(kind)?;
            Some((
                Finding::reported(condition),
                effects(*cause, &condition.message),
            ))
        })
        .collect()
}

/// Whether the ports at the start of the message include one of WireGuard's, which carry all pod traffic.
fn closes_wireguard(message: &str) -> bool {
    let (ports, _) = message.split_once(" is dropped").unwrap_or_default();
    PORTS
        .iter()
        .any(|port| ports.contains(&format!(" {port}/udp")))
}

/// Whether some of the node's pods are certainly unreachable.
pub(super) fn has_outage(node: &NodeEvidence<'_>) -> bool {
    node.failed(ADDRESSES.0).is_some()
}

/// Whether the probes can pass although this fault loses traffic.
pub(super) fn escapes_probes(finding: &Finding) -> bool {
    let cause = finding.kind();
    ALL.iter().any(|(_, own)| *own == cause)
        && ![Cause::FirewallClosesPorts, Cause::BgpPortInUse].contains(&cause)
}

/// A summary, and the next step on each node.
pub(super) fn migration(evidence: &Evidence<'_>) -> Vec<Finding> {
    if evidence
        .nodes()
        .all(|node| node.failed(MIGRATION.0).is_none())
    {
        return Vec::new();
    }
    let is_labeled = |node: &&NodeEvidence<'_>| is_migrated(node.object.labels());
    let (labeled, waiting): (Vec<_>, Vec<_>) = evidence.nodes().partition(is_labeled);
    let reports = |(kind, _): Check| {
        Vec::from_iter(
            labeled
                .iter()
                .filter_map(|node| Some(format!("{}: {}", node.name, node.failed(kind)?.message))),
        )
    };
    let mut details = reports(PODS);
    let silent = labeled
        .iter()
        .filter(|node| node.failed(MIGRATION.0).is_none());
    details.extend(
        silent.map(|node| format!("{}: the node-agent does not report its progress", node.name)),
    );
    let moved = format!(
        "{} of {} nodes have moved to noverlay",
        labeled.len().saturating_sub(details.len()),
        evidence.nodes().len()
    );
    let summary = if !details.is_empty() {
        format!("{moved}; recreate the remaining pods of the labeled nodes")
    } else if !waiting.is_empty() {
        let names = Vec::from_iter(waiting.iter().map(|node| node.name));
        format!(
            "{moved}; waiting for the label {MIGRATED_LABEL}=true: {}",
            list(&names)
        )
    } else {
        details = [reports(MIGRATION), reports(PROXY)].concat();
        format!(
            "{moved}; uninstall the other plugin and kube-proxy, remove what they left, and turn [pod-network] migrate off"
        )
    };
    let messages = std::iter::once(summary).chain(details);
    messages
        .map(|message| Finding::new(Cause::MigrationInProgress, message))
        .collect()
}
