//! Publishes the node's state to the Services component.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use agent_policy::LocalResolvers;
use agent_services::NodeReceiver;
use daemon::Daemon;
use kube::config::{KubeConfigOptions, Kubeconfig};
use tokio::sync::watch;

use crate::PlannedReceiver;
use crate::sources::Sources;

/// How often the API server's name is resolved.
pub(crate) const RESOLVE: Duration = Duration::from_secs(60);

pub(crate) fn start(
    daemon: &mut Daemon,
    sources: &Sources,
    mut planned: PlannedReceiver,
) -> NodeReceiver {
    let (sender, receiver) = watch::channel(None);
    let mut health = sources.health.subscribe();
    let kubeconfig = sources.settings.kubeconfig.clone();
    let resolvers = sources.settings.resolvers.clone();
    let mut local = LocalResolvers::new(&resolvers.services);
    daemon.spawn_source("node state", async move {
        let mut resolve = tokio::time::interval(RESOLVE);
        let mut api_frontends = BTreeSet::new();
        resolve.tick().await;
        update_api_frontends(kubeconfig.as_deref(), &mut api_frontends).await;
        let mut caches = local.poll().clone();
        loop {
            let state = planned.borrow_and_update().as_ref().and_then(|plan| plan.services.clone());
            if let Some(mut state) = state {
                state.is_ovn_impaired = health.borrow_and_update().is_ovn_stuck();
                state.cluster.api_frontends.clone_from(&api_frontends);
                state.cluster.api_frontends.extend(resolvers.addresses.union(&caches).map(|ip| SocketAddr::new(*ip, 53)));
                let state = Some(Arc::new(state));
                if state != *sender.borrow() {
                    sender.send_replace(state);
                }
            }
            tokio::select! {
                Ok(()) = planned.changed() => {}
                Ok(()) = health.changed() => {}
                () = follow(&mut local, &mut caches) => {}
                _ = resolve.tick() => update_api_frontends(kubeconfig.as_deref(), &mut api_frontends).await,
            }
        }
    });
    receiver
}

/// Returns when the node's DNS caches have changed. Policies trust their addresses, so no Service may take one.
async fn follow(local: &mut LocalResolvers, known: &mut BTreeSet<IpAddr>) {
    while local.poll() == known {
        tokio::time::sleep(LocalResolvers::INTERVAL).await;
    }
    known.clone_from(local.poll());
}

/// Resolves the API server's URL. A failure keeps the old addresses; the API client reports its cause.
pub(crate) async fn update_api_frontends(
    kubeconfig: Option<&Path>,
    addresses: &mut BTreeSet<SocketAddr>,
) {
    let lookup = async {
        let config = match kubeconfig {
            Some(path) => {
                let file = Kubeconfig::read_from(path).ok()?;
                kube::Config::from_custom_kubeconfig(file, &KubeConfigOptions::default())
                    .await
                    .ok()?
            }
            None => kube::Config::infer().await.ok()?,
        };
        let url = config.cluster_url;
        let authority = format!("{}:{}", url.host()?, url.port_u16().unwrap_or(443));
        tokio::net::lookup_host(authority).await.ok()
    };
    if let Ok(Some(found)) = tokio::time::timeout(Duration::from_secs(5), lookup).await {
        *addresses = found.collect();
    }
}
