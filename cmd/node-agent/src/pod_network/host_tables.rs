//! Deletes the pods' nftables tables after their `[pod-network]` keys are turned off.

use host::nft::elements::ElementTable;
use telemetry::Chain;

/// The CNI plugin writes it.
const HOST_CLIENTS: &str = "noverlay-host-clients";

/// The `hostPort` rules that node-setup writes for another Service proxy stay.
pub(super) async fn remove(has_cni: bool, has_services: bool, has_mesh: bool) {
    let table = |name| ElementTable {
        name,
        sets: Vec::new(),
        chains: Vec::new(),
    };
    let mut result = Ok(false);
    if !has_cni || !has_services {
        result = table(pod_network::host_ports::TABLE)
            .delete_if_synced()
            .await;
    }
    if !has_cni || has_services {
        result = result.and(table(super::host_ports::GUARD).delete().await);
    }
    if !has_cni {
        result = result.and(table(HOST_CLIENTS).delete().await);
    }
    if !has_mesh {
        result = result.and(table(super::mesh::TABLE).delete().await);
    }
    if let Err(error) = result {
        tracing::warn!("cannot remove the pod network's rules: {}", Chain(&error));
    }
}
