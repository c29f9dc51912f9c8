//! Deletes the pods' nftables tables after their `[pod-network]` keys are turned off.

use host::nft::elements::ElementTable;
use telemetry::Chain;

/// The CNI plugin writes it.
const HOST_CLIENTS: &str = "noverlay-host-clients";

/// Call it if `cni` or `services` is off. The `hostPort` rules that node-setup writes for another Service proxy stay.
pub(super) async fn remove(has_cni: bool) {
    let table = |name| ElementTable {
        name,
        sets: Vec::new(),
        chains: Vec::new(),
    };
    let mut result = table(pod_network::host_ports::TABLE)
        .delete_if_synced()
        .await;
    if !has_cni {
        result = result.and(table(HOST_CLIENTS).delete().await);
    }
    if let Err(error) = result {
        tracing::warn!("cannot remove the pod network's rules: {}", Chain(&error));
    }
}
