//! Why the objects may not show what happens to a connection.
//! In: a snapshot and the nodes' reports. Out: a reason, or nothing if the objects can be relied on.
//! Invariant: a list that is unreadable or incomplete is never treated as empty.

use api::node_routes::{AGENT_READY, MODE_BUILD, OVN_APPLIED};
use settings::{OvnTopology, PodNetwork};

use crate::diagnosis::Diagnosis;
use crate::snapshot::{Kind, Snapshot};

pub(super) fn unreadable(snapshot: &Snapshot, kinds: &[Kind]) -> Option<String> {
    kinds.iter().find_map(|kind| {
        if snapshot.not_installed.contains(kind) {
            return Some(format!(
                "the list of {} is missing, as in a bundle from an older noverlay",
                kind.plural()
            ));
        }
        Some(snapshot.require(&[*kind]).err()?.to_string())
    })
}

pub(super) fn malformed(snapshot: &Snapshot, kinds: &[Kind]) -> Option<String> {
    let found = snapshot.malformed.iter().find(|o| kinds.contains(&o.kind));
    found.map(|object| object.message.clone())
}

/// Otherwise OVN-Kubernetes provides the pod network, with or without noverlay.
pub(super) fn is_build_mode(snapshot: &Snapshot) -> bool {
    let mut reports = snapshot.node_routes.iter().flat_map(|r| &r.status);
    match reports.find_map(|status| status.mode.as_deref()) {
        Some(mode) => mode == MODE_BUILD,
        None => snapshot
            .settings
            .iter()
            .any(|s| s.ovn.topology != OvnTopology::Adopt),
    }
}

/// Why the component with this key of `[pod-network]` may not be running.
pub(super) fn disabled(
    snapshot: &Snapshot,
    key: &str,
    is_on: fn(&PodNetwork) -> bool,
) -> Option<String> {
    match &snapshot.settings {
        Some(settings) if is_on(&settings.pod_network) => None,
        Some(_) => Some(format!(
            "[pod-network] {key} is off, so noverlay does not implement this"
        )),
        None => Some(format!(
            "the setting [pod-network] {key} is not known; use --config"
        )),
    }
}

/// Why a node may not have applied the current objects.
pub(super) fn outdated(diagnosis: &Diagnosis<'_>, name: &str) -> Option<String> {
    let node = diagnosis.evidence.node(name);
    let Some(report) = node
        .filter(|n| !n.routes_are_stale())
        .and_then(|n| n.routes)
    else {
        return Some(format!(
            "the node-agent of {name} does not report, so its rules may be out of date"
        ));
    };
    let mut failing = report.conditions.iter().filter(|c| c.status == "False");
    let reason = &failing
        .find(|c| [AGENT_READY, OVN_APPLIED].contains(&&*c.type_))?
        .reason;
    Some(format!("the rules on {name} may be out of date ({reason})"))
}
