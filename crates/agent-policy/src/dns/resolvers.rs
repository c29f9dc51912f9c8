//! Follows the cluster IPs of the configured resolvers.

use std::net::IpAddr;
use std::sync::Arc;

use agent_core::Context;
use k8s_openapi::api::core::v1::Service;
use kube::Api;
use tokio::sync::Notify;

use super::state::{State, publish};

/// An API server also refuses lists while it starts.
const GRACE: std::time::Duration = std::time::Duration::from_secs(30);

fn cluster_ips(service: &Service) -> Vec<IpAddr> {
    let texts = service
        .spec
        .iter()
        .flat_map(|spec| &spec.cluster_ips)
        .flatten();
    texts.filter_map(|text| text.parse().ok()).collect()
}

pub(super) async fn run(context: &Context, state: &State) {
    let ((services, addresses), changed) = (
        state.configured.get_or_init(Default::default),
        Arc::new(Notify::new()),
    );
    let caches = Vec::from_iter(services.iter().map(|key| {
        let (api, changed) = (
            Api::namespaced(context.kube.clone(), &key.namespace),
            Arc::clone(&changed),
        );
        (
            key,
            kube_edge::watch(
                api,
                Some(&format!("metadata.name={}", key.name)),
                cluster_ips,
                move |_| changed.notify_one(),
            ),
        )
    }));
    let mut is_overdue = false;
    loop {
        if caches
            .iter()
            .all(|(_, cache)| cache.ready() || is_overdue && cache.refused().is_some())
        {
            let found = caches
                .iter()
                .filter_map(|(key, cache)| cache.get(key))
                .flat_map(|entry| entry.value);
            publish(
                &state.resolvers,
                Some(found.chain(addresses.iter().copied()).collect()),
            );
        }
        is_overdue |= tokio::time::timeout(GRACE, changed.notified())
            .await
            .is_err();
    }
}
