//! The checks of noverlay's own installation: CRDs, daemons, versions, leader and configuration.
//! In: a snapshot and the findings of the diagnosis. Out: checks.
//! Invariant: a daemon counts as present if it has a pod or reports, so daemons outside pods pass.
//! Not here: routing (`routing`).

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use model::Cause;

use super::report::{Check, Outcome, group};
use super::{definitions, ovn_kubernetes, unreadable};
use crate::diagnosis::Finding;
use crate::snapshot::{APP_LABEL, Kind, NAMESPACE, Snapshot};
use crate::why::{Section, listed};

const GROUP: &str = "installation";

pub(super) fn checks(snapshot: &Snapshot, findings: &[Finding]) -> Vec<Check> {
    if !is_installed(snapshot) {
        return group(GROUP, [("daemons", absent(snapshot))]);
    }
    group(
        GROUP,
        [
            ("crds", crds(snapshot)),
            ("daemons", daemons(snapshot)),
            ("versions", versions(snapshot)),
            ("leader", leader(snapshot, findings)),
            ("configuration", configuration(snapshot, findings)),
        ],
    )
}

pub(super) fn is_installed(snapshot: &Snapshot) -> bool {
    !snapshot.daemon_pods.is_empty()
        || !snapshot.node_routes.is_empty()
        || snapshot.leader.is_some()
}

fn absent(snapshot: &Snapshot) -> Outcome {
    match ovn_kubernetes::advertises(snapshot) {
        Some(evidence) => Outcome::not_checked(format!(
            "noverlay is not installed, and OVN-Kubernetes advertises routes itself: {evidence}"
        )),
        None => Outcome::failed(
            "noverlay is not installed",
            "Run noverlay check --pre, then follow docs/install.md.",
            Section::DAEMONS,
        ),
    }
}

fn crds(snapshot: &Snapshot) -> Outcome {
    let fix = "Apply the CRDs of this release, and upgrade frr-k8s for its own.";
    let kinds = [
        Kind::NodeRoutes,
        Kind::RouteAdvertisements,
        Kind::FrrConfiguration,
        Kind::FrrNodeState,
        Kind::BgpSessionState,
    ];
    let missing = kinds.iter().filter(|k| snapshot.not_installed.contains(k));
    let missing: Vec<&str> = missing.map(|kind| kind.plural()).collect();
    if !missing.is_empty() {
        let message = format!("missing CRDs: {}", missing.join(", "));
        return Outcome::failed(message, fix, Section::CRDS);
    }
    let lacking = definitions::lacking(snapshot, ovn_kubernetes::sign(snapshot).is_some());
    if !lacking.is_empty() {
        return Outcome::failed(lacking.join("; "), fix, Section::CRDS).warning();
    }
    Outcome::passed("the CRDs have all kinds and fields that the daemons use")
}

fn is_ready(pod: &Pod) -> bool {
    let conditions = pod.status.iter().flat_map(|status| &status.conditions);
    let mut conditions = conditions.flatten();
    conditions.any(|c| c.type_ == "Ready" && c.status == "True")
}

/// The pods that are not being deleted, by daemon.
fn pods(snapshot: &Snapshot) -> BTreeMap<&str, Vec<&Pod>> {
    let mut all: BTreeMap<&str, Vec<&Pod>> = BTreeMap::new();
    for pod in &snapshot.daemon_pods {
        let phase = pod.status.as_ref().and_then(|s| s.phase.as_deref());
        let has_ended = matches!(phase, Some("Succeeded" | "Failed"));
        if let Some(daemon) = pod.labels().get(APP_LABEL)
            && pod.metadata.deletion_timestamp.is_none()
            && !has_ended
        {
            all.entry(daemon).or_default().push(pod);
        }
    }
    all
}

fn daemons(snapshot: &Snapshot) -> Outcome {
    let all = pods(snapshot);
    if all.is_empty() {
        return Outcome::not_checked(format!("no daemon runs as a pod in {NAMESPACE}"));
    }
    let unready: Vec<&&Pod> = all.values().flatten().filter(|p| !is_ready(p)).collect();
    let Some(first) = unready.first() else {
        let counts = all
            .iter()
            .map(|(name, pods)| format!("{} {name}", pods.len()));
        let counts = counts.collect::<Vec<_>>().join(", ");
        return Outcome::passed(format!("all pods are ready: {counts}"));
    };
    let named = unready.iter().map(|pod| {
        let node = pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref());
        format!("{} on {}", pod.name_any(), node.unwrap_or("no node"))
    });
    Outcome::failed(
        format!("pods are not ready: {}", listed(named)),
        format!(
            "Read the events and the log: kubectl -n {NAMESPACE} describe pod {}",
            first.name_any()
        ),
        Section::DAEMONS,
    )
}

fn versions(snapshot: &Snapshot) -> Outcome {
    let mut nodes: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for object in &snapshot.node_routes {
        let version = object.status.as_ref().and_then(|s| s.version.as_deref());
        let names = nodes.entry(version.unwrap_or("an older version"));
        names.or_default().push(object.name_any());
    }
    let own = env!("CARGO_PKG_VERSION");
    if nodes.is_empty() {
        return Outcome::not_checked("no node-agent reports its version");
    }
    if nodes.keys().all(|version| *version == own) {
        return Outcome::passed(format!(
            "this command and all node-agents have version {own}"
        ));
    }
    let others = nodes
        .iter()
        .map(|(v, names)| format!("{v} on {}", listed(names)));
    Outcome::failed(
        format!(
            "this command has version {own}, and the node-agents have {}",
            listed(others)
        ),
        "Finish the rollout, and use the command of the same release.",
        Section::DAEMONS,
    )
    .warning()
}

fn failure(findings: &[Finding], cause: Cause) -> Option<Outcome> {
    let own = findings.iter().filter(|finding| finding.kind() == cause);
    Outcome::of_findings(own.cloned().collect())
}

fn leader(snapshot: &Snapshot, findings: &[Finding]) -> Outcome {
    if let Some(failure) = failure(findings, Cause::NoClusterManager) {
        return failure;
    }
    let lease = snapshot
        .leader
        .as_ref()
        .and_then(|lease| lease.spec.as_ref());
    match lease.and_then(|spec| spec.holder_identity.as_ref()) {
        Some(holder) => Outcome::passed(format!("cluster-manager {holder} holds the Lease")),
        None => unreadable(snapshot, &[Kind::LeaderLease])
            .unwrap_or_else(|| Outcome::not_checked("no cluster-manager has created its Lease")),
    }
}

fn configuration(snapshot: &Snapshot, findings: &[Finding]) -> Outcome {
    if let Some(failure) = failure(findings, Cause::ConfigurationRefused) {
        return failure;
    }
    match &snapshot.settings {
        None => {
            let reason = || Outcome::not_checked("the cluster has no readable noverlay.conf");
            let outcome = unreadable(snapshot, &[Kind::Configuration]).unwrap_or_else(reason);
            outcome.fix("Pass the file with --config.")
        }
        Some(settings) if settings.warnings.is_empty() => Outcome::passed("noverlay.conf is valid"),
        Some(settings) => {
            let fix = "Correct or remove the keys in noverlay.conf.";
            Outcome::failed(settings.warnings.join("; "), fix, Section::CONFIGURATION).warning()
        }
    }
}
