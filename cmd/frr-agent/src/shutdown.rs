//! Tells node-setup about the kubelet's graceful node shutdown, which stops FRR's pod in the same way as a rollout.

use std::io::ErrorKind;
use std::path::PathBuf;

use k8s_openapi::api::core::v1::Node;
use tokio::sync::watch;

/// A file in the socket directory, which a reboot clears. If it exists when FRR's pod stops, node-setup withdraws the routes.
const MARKER: &str = "node-shutdown";

/// The kubelet reports it only in this message.
pub(crate) fn is_reported(node: &Node) -> bool {
    let conditions = node
        .status
        .iter()
        .filter_map(|status| status.conditions.as_ref());
    conditions
        .flatten()
        .filter(|condition| condition.type_ == "Ready" && condition.status == "False")
        .filter_map(|condition| condition.message.as_deref())
        .any(|message| message.contains("node is shutting down"))
}

pub(crate) async fn keep_marker(directory: PathBuf, mut reported: watch::Receiver<bool>) {
    let path = directory.join(MARKER);
    while reported.changed().await.is_ok() {
        let result = if *reported.borrow() {
            std::fs::write(&path, "")
        } else {
            std::fs::remove_file(&path)
        };
        if let Err(error) = result
            && error.kind() != ErrorKind::NotFound
        {
            tracing::warn!(%error, "cannot update {}", path.display());
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn other_causes_of_not_ready_are_no_shutdown() {
        for (message, expected) in [
            ("node is shutting down", true),
            ("PLEG is not healthy", false),
        ] {
            let ready = json!({"type": "Ready", "status": "False", "message": message});
            let node = serde_json::from_value(json!({"status": {"conditions": [ready]}})).unwrap();
            assert_eq!(super::is_reported(&node), expected);
        }
    }
}
