//! Writes the nodes' VTEP addresses, and each VTEP's condition and finalizer.

use api::vtep::{VTEP, node_patch};
use k8s_openapi::api::core::v1::Node;
use kube_edge::Entry;
use kube_edge::write::{Only, WriteError};
use model::ObjectKey;
use model::evpn::FINALIZER;
use model::intent::Condition;
use plan_cluster::Cluster;
use reconcile::Action;
use serde_json::json;
use telemetry::Chain;

use super::ClusterReconciler;
use super::advertisement::conditions;
use crate::caches::vteps::Object;

impl ClusterReconciler {
    pub(super) async fn write_vteps(&self, cluster: &Cluster) -> Action {
        let plan = &cluster.vteps;
        let (mut result, networks) = (Ok(()), cluster.evpn_networks());
        for (node, addresses) in &plan.changes {
            let key = ObjectKey::new("", node.as_str());
            result = result.and(
                self.clients
                    .writer
                    .merge::<Node>("annotate", &key, Only::default(), node_patch(addresses))
                    .await,
            );
        }
        let is_recorded = result.is_ok();
        for (name, condition) in &plan.conditions {
            let key = ObjectKey::new("", name);
            if let Some(entry) = self.caches.vteps.as_ref().and_then(|cache| cache.get(&key)) {
                let is_used = networks.values().any(|evpn| evpn.vtep == *name);
                let condition =
                    Some(condition).filter(|condition| is_recorded || !condition.status);
                result = result.and(self.write_vtep(&key, entry, condition, is_used).await);
            }
        }
        let Err(error) = result else {
            return Action::Done;
        };
        if !error.is_not_leading() {
            tracing::warn!(error = %Chain(&error), "cannot update the VTEPs");
        }
        Action::Requeue
    }

    /// Makes one write at most. Its event causes the next pass.
    async fn write_vtep(
        &self,
        key: &ObjectKey,
        entry: Entry<Object>,
        wanted: Option<&Condition>,
        is_used: bool,
    ) -> Result<(), WriteError> {
        let (mut object, writer) = (entry.value, &self.clients.writer);
        let is_protected = object.finalizers.iter().any(|name| name == FINALIZER);
        // The API server adds no finalizer during a deletion.
        if is_used != is_protected && !(is_used && object.is_deleting) {
            object.finalizers.retain(|name| name != FINALIZER);
            object
                .finalizers
                .extend(is_used.then(|| FINALIZER.to_owned()));
            let only = Only {
                uid: Some(&entry.uid),
                version: Some(&entry.version),
            };
            return writer
                .merge::<VTEP>(
                    "protect",
                    key,
                    only,
                    json!({"metadata": {"finalizers": object.finalizers}}),
                )
                .await;
        }
        let is_stored = |wanted: &Condition| {
            object.conditions.iter().any(|stored| {
                (&stored.reason, &stored.message, stored.generation)
                    == (&wanted.reason, &wanted.message, object.generation)
            })
        };
        let Some(wanted) = wanted.filter(|wanted| !is_stored(wanted)) else {
            return Ok(());
        };
        let conditions = conditions(
            std::slice::from_ref(wanted),
            &object.conditions,
            object.generation,
        );
        writer
            .apply_status::<VTEP>(key, json!({"conditions": conditions}))
            .await
    }
}
