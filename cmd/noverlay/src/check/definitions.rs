//! What the installed CRDs lack, as far as it matters in the cluster's mode. `check` and `check --pre` share it.

use crate::snapshot::Snapshot;

/// Adopt mode needs these kinds only for features of OVN-Kubernetes, which installs them if the feature is on.
const OPTIONAL: [&str; 3] = [
    "k8s.cni.cncf.io/v1 NetworkAttachmentDefinition",
    "k8s.ovn.org/v1 ClusterUserDefinedNetwork",
    "k8s.ovn.org/v1 EgressIP",
];

/// One sentence for each missing kind or field.
pub(super) fn lacking(snapshot: &Snapshot, is_adopt_mode: bool) -> Vec<&str> {
    let is_optional = |line: &str| {
        let what = line.strip_prefix("the installed CRDs lack ");
        is_adopt_mode && what.is_some_and(|what| OPTIONAL.contains(&what))
    };
    let lines = snapshot.definitions.iter().map(String::as_str);
    lines.filter(|line| !is_optional(line)).collect()
}
