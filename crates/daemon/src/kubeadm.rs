//! Reads kubeadm's pod and Service ranges when a daemon starts.
//! Invariant: only a missing ConfigMap means that kubeadm sets no range. After any other failure, the daemon does not start.
//! Not here: what the ranges replace (`settings::kubeadm`).

use std::time::Duration;

use k8s_openapi::api::core::v1::ConfigMap;
use kube_edge::client::{CALL_DEADLINE, found};
use settings::Settings;
use settings::kubeadm::{CONFIG_MAP, ClusterConfiguration, NAMESPACE};

use crate::StartError;

/// After a reboot, the API server may start later than the daemon.
const ATTEMPTS: u32 = 20;
const PAUSE: Duration = Duration::from_secs(1);

pub(crate) async fn read(settings: &Settings) -> Result<ClusterConfiguration, StartError> {
    let fetch = || async {
        let client = kube_edge::connect(settings.kubeconfig.as_deref()).await?;
        let maps = kube::Api::<ConfigMap>::namespaced(client, NAMESPACE);
        Ok(tokio::time::timeout(CALL_DEADLINE, found(&maps, CONFIG_MAP)).await??)
    };
    let mut result = fetch().await;
    for _ in 1..ATTEMPTS {
        if result.is_ok() {
            break;
        }
        tokio::time::sleep(PAUSE).await;
        result = fetch().await;
    }
    let data = result
        .map_err(StartError::Kubeadm)?
        .and_then(|map| map.data);
    Ok(ClusterConfiguration::decode(&data.unwrap_or_default())?)
}
