//! Follows the addresses of the resolvers: the configured ones, and those that belong to the cluster's DNS.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use agent_core::Context;
use k8s_openapi::api::core::v1::Service;
use kube::Api;
use model::ObjectKey;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use super::answer::PORT;
use super::local::{LocalResolvers, cluster_dns};
use super::state::{State, publish};

/// An API server also refuses lists while it starts.
const GRACE: Duration = Duration::from_secs(30);
/// Distributions rename the cluster's DNS Service, but keep its label.
const LABEL: &str = "k8s-app=kube-dns";

fn cluster_ips(service: &Service) -> Vec<IpAddr> {
    let texts = service
        .spec
        .iter()
        .flat_map(|spec| &spec.cluster_ips)
        .flatten();
    texts.filter_map(|text| text.parse().ok()).collect()
}

pub(super) async fn run(context: &Context, state: &State) {
    let (services, addresses) = state.configured.get_or_init(Default::default);
    let changed = Arc::new(Notify::new());
    let notify = || {
        let changed = Arc::clone(&changed);
        move |_: Option<&ObjectKey>| changed.notify_one()
    };
    let mut caches = Vec::new();
    for key in services {
        let api = Api::namespaced(context.kube.clone(), &key.namespace);
        if *key == cluster_dns() {
            caches.push(kube_edge::cache::watch_labelled(
                api.clone(),
                LABEL,
                cluster_ips,
                notify(),
            ));
        }
        let name = format!("metadata.name={}", key.name);
        caches.push(kube_edge::watch(api, Some(&name), cluster_ips, notify()));
    }
    let (mut local, overdue) = (LocalResolvers::new(services), Instant::now() + GRACE);
    loop {
        let is_overdue = Instant::now() >= overdue;
        if caches
            .iter()
            .all(|cache| cache.ready() || is_overdue && cache.refused().is_some())
        {
            // A listed address is usually nearer than a Service, so the node asks it first.
            let mut found = BTreeSet::new();
            for cache in &caches {
                cache.with(|all| found.extend(all.values().flat_map(|entry| &entry.value)));
            }
            let servers = addresses.iter().chain(found.difference(addresses));
            let servers = servers.map(|ip| SocketAddr::new(*ip, PORT));
            publish(&state.servers, Some(servers.collect()));
            let mut all = addresses | &found;
            // A cache must not hide that the Service is missing, which most pods may still ask.
            if !all.is_empty() {
                all.extend(local.poll());
            }
            publish(&state.resolvers, Some(all));
        }
        drop(timeout(LocalResolvers::INTERVAL, changed.notified()).await);
    }
}
