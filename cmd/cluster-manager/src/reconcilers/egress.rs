//! Writes the assignments of EgressIPs (`plan_cluster::egress`).

use std::collections::BTreeMap;

use api::egress_ip::EgressIP;
use futures::StreamExt;
use kube_edge::write::{Only, WriteError};
use model::egress::{Assignment, Faults};
use model::intent::Event;
use model::{Cause, ObjectKey};
use plan_cluster::{World, egress};
use reconcile::Action;
use settings::OvnTopology;
use telemetry::Chain;

use super::ClusterReconciler;
use crate::egress_watch::EgressWatch;
use crate::key::Key;

const CONCURRENT_WRITES: usize = 16;

fn outcome(results: impl IntoIterator<Item = Result<(), WriteError>>) -> Action {
    let mut action = Action::NoChange;
    for error in results.into_iter().filter_map(Result::err) {
        action = Action::Requeue;
        if !error.is_conflict() && !error.is_not_leading() {
            tracing::warn!(error = %Chain(&error), "cannot assign an egress address, retrying");
        }
    }
    action
}

impl ClusterReconciler {
    pub(super) async fn assign_egress_ips(&mut self, world: &plan_cluster::Cluster) -> Action {
        if !self.settings.pod_network.cni {
            return self.release_egress_ips().await;
        }
        let services = self.egress_services(world);
        let targets =
            &egress::probe_targets(world) | &egress::services::probe_targets(world, &services);
        let queue = self.clients.queue.clone();
        let liveness = self
            .egress_nodes
            .follow(&targets, move || queue.enqueue(Key::EgressIps));
        if world.egress_requests.is_empty() {
            self.egress_watch = None;
            self.clients.metrics.egress_problems.reset();
            return outcome([self.label_egress_hosts(world).await]);
        }
        let watch = self.egress_watch.get_or_insert_with(|| {
            EgressWatch::start(
                &self.clients.client,
                &self.caches.installed,
                &world.frr_namespace,
                &self.clients.queue,
            )
        });
        let Some(observed) = watch.observe(world) else {
            return Action::Requeue;
        };
        let mut inputs = egress::Inputs::new(world, &self.settings.transit_subnets, &liveness);
        inputs.observed = Some(&observed);
        let plans = egress::plan(inputs);
        self.export_problems(world, &plans);
        let hosts = egress::services::plan(inputs, &services, &plans);
        let mut writes = Vec::new();
        for (name, plan) in plans {
            writes.push(self.record_assignment(world, name, plan));
        }
        let mut results: Vec<_> = futures::stream::iter(writes)
            .buffer_unordered(CONCURRENT_WRITES)
            .collect()
            .await;
        results.push(self.record_egress_services(&services, hosts).await);
        results.push(self.label_egress_hosts(world).await);
        outcome(results)
    }

    /// The address is empty for a problem of the whole object.
    fn export_problems(&self, world: &World, plans: &BTreeMap<String, (Assignment, Faults)>) {
        let gauge = &self.clients.metrics.egress_problems;
        gauge.reset();
        for (name, (assignment, faults)) in plans {
            let set = |address: &str, cause: Cause| {
                gauge
                    .with_label_values(&[name.as_str(), address, cause.name()])
                    .set(1)
            };
            for (address, (cause, _)) in faults {
                set(&address.to_string(), *cause);
            }
            let Some(request) = world
                .egress_requests
                .get(name)
                .filter(|_| assignment.problem.is_some())
            else {
                continue;
            };
            let unassigned = request
                .addresses
                .iter()
                .filter(|ip| !assignment.nodes.contains_key(ip));
            let mut labels = Vec::from_iter(unassigned.map(ToString::to_string));
            labels.extend(labels.is_empty().then(String::new));
            for address in labels {
                set(&address, Cause::EgressIpNotAssigned);
            }
        }
    }

    /// The objects that noverlay has assigned, with their versions. Without `cni`, no node serves them.
    pub(super) fn abandoned_egress_ips(&self) -> Vec<(ObjectKey, String)> {
        let caches = self
            .caches
            .egress_ips
            .iter()
            .filter(|_| self.settings.ovn.topology == OvnTopology::Build);
        let all = caches.flat_map(|cache| cache.with(Clone::clone));
        all.filter(|(_, entry)| entry.value.1.assignment.slots.is_some())
            .map(|(key, entry)| (key, entry.version))
            .collect()
    }

    async fn release_egress_ips(&self) -> Action {
        let mut action = Action::NoChange;
        for (key, version) in self.abandoned_egress_ips() {
            let only = Only {
                uid: None,
                version: Some(&version),
            };
            let release = self.clients.writer.merge::<EgressIP>(
                "release",
                &key,
                only,
                api::egress_request::release(),
            );
            if let Err(error) = release.await {
                tracing::warn!(error = %Chain(&error), "cannot release an EgressIP, retrying");
                action = Action::Requeue;
            }
        }
        action
    }

    /// Skips an object that has changed since `world` was read, because that causes another pass.
    async fn record_assignment(
        &self,
        world: &World,
        name: String,
        (assignment, faults): (Assignment, Faults),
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
        let (_, request, recorded) = &entry.value;
        if (&request.assignment, recorded) == (&assignment, &faults)
            || world.egress_requests.get(&name) != Some(request)
        {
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
                api::egress_request::patch_with_faults(&assignment, &faults),
            )
            .await?;
        tracing::info!(name, nodes = ?assignment.nodes, problem = assignment.problem, "updated an EgressIP");
        let problem = assignment
            .problem
            .map(|message| (Cause::EgressIpNotAssigned, message));
        for (cause, message) in problem.into_iter().chain(faults.into_values()) {
            let event = Event {
                warning: true,
                reason: cause.name(),
                message,
            };
            self.clients
                .events
                .publish::<EgressIP>(&key, &entry.uid, &event);
        }
        Ok(())
    }
}
