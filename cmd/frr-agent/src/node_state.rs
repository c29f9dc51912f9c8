//! The contents of an FRRNodeState, and the marks that identify its writer.

use std::collections::BTreeSet;

use api::frr_state::peers::Peer;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

/// frr-k8s's word for all is well.
pub(crate) const SUCCESS: &str = "success";
/// What a result begins with otherwise.
pub(crate) const FAILED: &str = "failed: ";

/// Marks our objects, so that the cluster-manager can remove them with their node.
pub(crate) const MANAGED_BY: (&str, &str) = ("app.kubernetes.io/managed-by", "noverlay");

/// FRRNodeState's status; what is `None` stays as it is.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Said {
    pub(crate) conversion: String,
    pub(crate) reload: Option<String>,
    pub(crate) running: Option<String>,
    /// The digest of the objects that these results are for.
    pub(crate) loaded: Option<String>,
    /// For the fabric guard. Unknown while the bootstrap file is invalid.
    pub(crate) bootstrap_peers: Option<BTreeSet<Peer>>,
    /// The file's objects, for the commands. Empty without a file.
    pub(crate) bootstrap_copy: Option<String>,
}

/// The field manager of frr-k8s's controller: the API server takes the name of the program, which is `/frr-k8s` in its image.
pub(crate) const FRR_K8S: &str = "frr-k8s";

/// Whether frr-k8s has written the object.
pub(crate) fn is_of_frr_k8s(metadata: &ObjectMeta) -> bool {
    let managers = metadata.managed_fields.iter().flatten();
    managers
        .filter_map(|entry| entry.manager.as_deref())
        .any(|manager| manager == FRR_K8S)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn by(managers: &[&str]) -> ObjectMeta {
        let fields: Vec<_> = managers
            .iter()
            .map(|m| serde_json::json!({"manager": m, "operation": "Update"}))
            .collect();
        serde_json::from_value(serde_json::json!({"name": "n1", "managedFields": fields})).unwrap()
    }

    #[test]
    fn frr_k8s_is_known_by_its_name_and_nobody_else_is_taken_for_it() {
        assert!(is_of_frr_k8s(&by(&["noverlay-frr-agent", "frr-k8s"])));
        for others in [
            &["noverlay-frr-agent", "kubectl-annotate"][..],
            &["kubectl-edit", "kubectl-client-side-apply", "argocd"],
            &[],
        ] {
            assert!(!is_of_frr_k8s(&by(others)), "{others:?}");
        }
        assert!(!is_of_frr_k8s(&ObjectMeta::default()));
    }
}
