//! Checks with the API server that the node still has the egress addresses that it advertises.
//!
//! A watch takes long to notice a lost connection, and stays outdated for a while after the connection returns.
//! A node that advertises no egress address makes no requests.

use std::collections::BTreeSet;
use std::time::Duration;

use api::frr_configuration::FRRConfiguration;
use frr::NodeConfig;
use frr::egress::Routes;
use kube::api::ListParams;
use kube_edge::untyped;
use model::{ObjectKey, Prefix};
use reconcile::WorkQueue;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::key::Configuration;
use crate::sources::{Sources, decode};

/// The pause between checks, and the time limit of a request.
const INTERVAL: Duration = Duration::from_secs(2);
/// The routes are demoted after this many failed checks in a row.
const ATTEMPTS: u8 = 3;

/// The last valid configuration and its egress routes, before any demotion.
pub(crate) struct Advertised {
    pub(crate) config: NodeConfig,
    pub(crate) routes: Routes,
}

impl Advertised {
    /// The configuration with the routes demoted that `keeps` rejects.
    fn demoted(&self, keeps: impl Fn(&Prefix) -> bool) -> NodeConfig {
        let (mut config, mut routes) = (self.config.clone(), self.routes.clone());
        routes.retain(|prefix, _| !keeps(prefix));
        frr::egress::demote(&mut config, &routes);
        config
    }
}

/// Clones share the state.
#[derive(Clone, Default)]
pub(crate) struct Confirmation {
    objects: watch::Sender<BTreeSet<ObjectKey>>,
    is_lost: watch::Sender<bool>,
}

impl Confirmation {
    /// Checks the node's `current` routes from now on. Demotes all others, and all if the last checks have failed.
    pub(crate) fn apply(&self, advertised: &Advertised, current: &Routes) -> NodeConfig {
        self.objects
            .send_replace(current.values().cloned().collect());
        let is_lost = *self.is_lost.borrow();
        advertised.demoted(|prefix| !is_lost && current.contains_key(prefix))
    }

    pub(crate) async fn run(
        self,
        client: kube::Client,
        sources: Sources,
        queue: WorkQueue<Configuration>,
    ) {
        let mut failures = 0_u8;
        loop {
            sleep(INTERVAL).await;
            let keys = self.objects.borrow().clone();
            failures = if are_current(&client, &sources, keys).await {
                0
            } else {
                failures.saturating_add(1)
            };
            let is_lost = failures >= ATTEMPTS;
            if self.is_lost.send_replace(is_lost) != is_lost {
                if is_lost {
                    tracing::warn!(
                        "the API server does not confirm this node's egress addresses; lowering their routes' preference"
                    );
                } else {
                    tracing::info!("this node's egress addresses are up to date again");
                }
                queue.enqueue(Configuration);
            }
        }
    }
}

/// Whether the API server has the same objects as the cache.
async fn are_current(client: &kube::Client, sources: &Sources, keys: BTreeSet<ObjectKey>) -> bool {
    for key in keys {
        let api = untyped::<FRRConfiguration>(client.clone(), Some(key.namespace.as_str()));
        // Unlike a get, a list needs no permission beyond the watch's.
        let params = ListParams::default().fields(&format!("metadata.name={}", key.name));
        let Ok(Ok(list)) = timeout(INTERVAL, api.list(&params)).await else {
            return false;
        };
        if list.items.first().map(decode) != sources.get(&key) {
            return false;
        }
    }
    true
}
