//! Writes the status of EgressServices, and the labels of their hosts.

use std::collections::BTreeMap;

use api::egress_service::{EgressService, encode};
use k8s_openapi::api::core::v1::Node;
use kube_edge::write::{Only, WriteError};
use model::ObjectKey;
use model::egress_service::Status;
use plan_cluster::World;
use plan_cluster::egress::services::{Services, label_changes};
use serde_json::json;

use super::ClusterReconciler;

impl ClusterReconciler {
    /// Skips an object that has changed since `world` was read, because that causes another pass.
    pub(super) fn egress_services(&mut self, world: &World) -> Services {
        let entries = self
            .caches
            .egress_services
            .iter()
            .flat_map(|cache| cache.with(Clone::clone));
        let objects = entries.map(|(key, entry)| (key, entry.value)).collect();
        let mut services =
            self.egress_backings
                .follow(&self.clients.client, &self.clients.queue, objects);
        services.retain(|key, (object, _)| {
            let (name, request) = object.request(key);
            world.egress_requests.get(&name) == Some(&request)
        });
        services
    }

    pub(super) async fn record_egress_services(
        &self,
        services: &Services,
        plans: BTreeMap<ObjectKey, Status>,
    ) -> Result<(), WriteError> {
        let mut result = Ok(());
        for (key, status) in plans {
            if services
                .get(&key)
                .is_some_and(|(object, _)| object.status != status)
            {
                tracing::info!(%key, host = ?status.host, problem = status.problem, "updating an EgressService");
                result = result.and(
                    self.clients
                        .writer
                        .apply_status::<EgressService>(&key, encode(&status))
                        .await,
                );
            }
        }
        result
    }

    pub(super) async fn label_egress_hosts(&self, world: &World) -> Result<(), WriteError> {
        for (is_host, node, label) in label_changes(world) {
            let patch = json!({"metadata": {"labels": {label: is_host.then_some("")}}});
            self.clients
                .writer
                .merge::<Node>(
                    "label",
                    &ObjectKey::new("", node.as_str()),
                    Only::default(),
                    patch,
                )
                .await?;
        }
        Ok(())
    }
}
