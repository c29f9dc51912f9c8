//! Reads kubeadm's pod and Service ranges when a daemon starts.
//! Invariant: only a missing ConfigMap means that kubeadm sets no range. After any other failure, the daemon tries again.
//! Not here: what the ranges replace (`settings::kubeadm`).

use std::time::Duration;

use k8s_openapi::api::core::v1::ConfigMap;
use kube_edge::client::{CALL_DEADLINE, found};
use settings::kubeadm::{CONFIG_MAP, ClusterConfiguration, NAMESPACE};
use settings::{Settings, SettingsError};
use telemetry::{Chain, WarnOnce};

const PAUSE: Duration = Duration::from_secs(2);

pub(crate) async fn read(settings: &Settings) -> Result<ClusterConfiguration, SettingsError> {
    let mut warned = WarnOnce::default();
    loop {
        match fetch(settings).await {
            Ok(map) => return ClusterConfiguration::decode(&map.data.unwrap_or_default()),
            Err(error) => warned.warn((), format!(
                "waiting for ConfigMap {NAMESPACE}/{CONFIG_MAP}, which [kubernetes] use-kubeadm-subnets needs: {}",
                Chain(&*error)
            )),
        };
        tokio::time::sleep(PAUSE).await;
    }
}

async fn fetch(settings: &Settings) -> Result<ConfigMap, Box<dyn std::error::Error>> {
    let client = kube_edge::connect(settings.kubeconfig.as_deref()).await?;
    let maps = kube::Api::<ConfigMap>::namespaced(client, NAMESPACE);
    let map = tokio::time::timeout(CALL_DEADLINE, found(&maps, CONFIG_MAP)).await??;
    Ok(map.unwrap_or_default())
}
