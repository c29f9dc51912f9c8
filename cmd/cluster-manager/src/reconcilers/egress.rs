//! Writes the assignments of EgressIPs (`plan_cluster::egress`).

use api::egress_ip::EgressIP;
use futures::StreamExt;
use kube_edge::write::{Only, WriteError};
use model::egress::Assignment;
use model::intent::Event;
use model::{Cause, ObjectKey};
use plan_cluster::{World, egress};
use reconcile::Action;
use telemetry::Chain;

use super::ClusterReconciler;
use crate::key::Key;

const CONCURRENT_WRITES: usize = 16;

impl ClusterReconciler {
    pub(super) async fn assign_egress_ips(&mut self, world: &World) -> Action {
        let queue = self.clients.queue.clone();
        let liveness = self
            .egress_nodes
            .follow(&egress::probe_targets(world), move || {
                queue.enqueue(Key::EgressIps)
            });
        let mut writes = Vec::new();
        for (name, assignment) in egress::assign(world, &self.settings.transit_subnets, &liveness) {
            writes.push(self.record_assignment(world, name, assignment));
        }
        let mut results = futures::stream::iter(writes).buffer_unordered(CONCURRENT_WRITES);
        let mut action = Action::NoChange;
        while let Some(result) = results.next().await {
            if let Err(error) = result {
                action = Action::Requeue;
                if !error.is_conflict() && !error.is_not_leading() {
                    tracing::warn!(error = %Chain(&error), "cannot assign an EgressIP, retrying");
                }
            }
        }
        action
    }

    /// Skips an object that has changed since `world` was read, because that causes another pass.
    async fn record_assignment(
        &self,
        world: &World,
        name: String,
        assignment: Assignment,
    ) -> Result<(), WriteError> {
        let key = ObjectKey::new("", name.as_str());
        let Some(entry) = self
            .caches
            .egress_ips
            .as_ref()
            .and_then(|cache| cache.get(&key))
        else {
            return Ok(());
        };
        let (_, request) = &entry.value;
        if request.assignment == assignment || world.egress_requests.get(&name) != Some(request) {
            return Ok(());
        }
        let only = Only {
            uid: Some(&entry.uid),
            version: Some(&entry.version),
        };
        self.clients
            .writer
            .merge::<EgressIP>(
                "assign",
                &key,
                only,
                api::egress_request::patch(&assignment),
            )
            .await?;
        tracing::info!(name, nodes = ?assignment.nodes, problem = assignment.problem, "updated an EgressIP");
        if let Some(message) = assignment.problem {
            let event = Event {
                warning: true,
                reason: Cause::EgressIpNotAssigned.name(),
                message,
            };
            self.clients
                .events
                .publish::<EgressIP>(&key, &entry.uid, &event);
        }
        Ok(())
    }
}
