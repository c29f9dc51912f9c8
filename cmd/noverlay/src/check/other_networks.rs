//! `noverlay check --pre`: kube-proxy and other CNI plugins, which compete with noverlay's pod network.

use api::reports::host::abridged;
use kube::ResourceExt;
use model::{Cause, Prefix};

use super::report::{Check, Outcome, group};
use crate::snapshot::{Kind, Snapshot};
use crate::why::{Section, listed};

const PLUGINS: &[&str] = &["flannel", "calico-node", "canal", "cilium"];

/// Without a configuration, a cluster that lacks OVN-Kubernetes is assumed to get the whole pod network.
pub(super) fn checks(snapshot: &Snapshot) -> Vec<Check> {
    let enabled = snapshot
        .settings
        .as_ref()
        .map(|settings| &settings.pod_network);
    let mut checks = Vec::new();
    if enabled.is_none_or(|enabled| enabled.cni) {
        checks.extend(group(
            "kubernetes",
            [("other-cni", absent(snapshot, PLUGINS, overlap(snapshot)))],
        ));
    }
    checks.extend(foreign_policies(snapshot, true));
    if enabled.is_none_or(|enabled| enabled.services) {
        checks.extend(group(
            "kubernetes",
            [("kube-proxy", absent(snapshot, &["kube-proxy"], None))],
        ));
    }
    checks
}

/// There is no check if the cluster has no such policies. After the installation, they are a warning.
pub(super) fn foreign_policies(snapshot: &Snapshot, is_before: bool) -> Vec<Check> {
    let settings = snapshot.settings.as_ref();
    let found = snapshot.environment.foreign_policies.as_ref();
    let failed = |message, fix| {
        Outcome::failed(
            message,
            fix,
            Section::of_cause(Cause::ForeignPolicies.name()),
        )
    };
    let outcome = match found.filter(|_| settings.is_none_or(|settings| settings.pod_network.cni)) {
        Some(Err(why)) => failed(
            format!("cannot list Calico's and Cilium's policies: {why}"),
            "Run the check as a user who may list them, while their API is available.",
        ),
        Some(Ok(names)) if !names.is_empty() => failed(
            format!("noverlay does not enforce {}", abridged(names)),
            "Replace them with Kubernetes policies, and delete them. To migrate while they exist and this check fails, set [pod-network] drop-foreign-policies = true.",
        ),
        Some(Ok(_)) | None => return Vec::new(),
    };
    let outcome = if is_before {
        outcome
    } else {
        outcome.warning()
    };
    group("kubernetes", [("foreign-policies", outcome)])
}

/// A warning, because both run during a migration.
fn absent(snapshot: &Snapshot, words: &[&str], conflict: Option<String>) -> Outcome {
    let found = snapshot.environment.workloads.iter().filter(|workload| {
        workload.kind == "DaemonSet"
            && workload.desired > 0
            && words.iter().any(|word| workload.name.contains(word))
    });
    let section = Section::of_cause(Cause::KubeProxyRules.name());
    match (
        listed(found.map(|workload| format!("{}/{}", workload.namespace, workload.name))).as_str(),
        conflict,
    ) {
        _ if !snapshot.has(Kind::DaemonSet) => Outcome::not_checked("cannot list DaemonSets"),
        ("", _) => Outcome::passed(format!("no DaemonSet is named {}", words.join(" or "))),
        (names, Some(conflict)) => Outcome::failed(
            format!("{names} is running, and {conflict}"),
            "Give noverlay its own pod range, as in docs/migrate-cni.md.",
            section,
        ),
        (names, None) => Outcome::failed(
            format!("{names} is running"),
            "Remove it first, or follow docs/migrate-cni.md.",
            section,
        )
        .warning(),
    }
}

fn overlap(snapshot: &Snapshot) -> Option<String> {
    let ranges = &snapshot.settings.as_ref()?.network.cluster_subnets;
    snapshot.nodes.iter().find_map(|node| {
        let mut used = node
            .spec
            .as_ref()?
            .pod_cidrs
            .iter()
            .flatten()
            .flat_map(|text| text.parse::<Prefix>());
        let used = used.find(|used| ranges.iter().any(|range| range.cidr.overlaps(used)))?;
        Some(format!(
            "cluster-subnets overlaps the podCIDR {used} of {}",
            node.name_any()
        ))
    })
}
