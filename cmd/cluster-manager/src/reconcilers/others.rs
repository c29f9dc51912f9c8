//! The passes of the fabric and of RouteAdvertisements while OVN-Kubernetes' own route advertisements are, or may be, enabled.
//! In: the world. Out: withdrawals, deletions, and an event on the object that shows the cause. Invariant: nothing is created and
//! nothing new is advertised; when the hold ends, the usual passes resume.
//! Not here: when writes are held, and which objects stay (`plan_cluster::others`).

use api::frr_configuration::FRRConfiguration;
use api::nad::NetworkAttachmentDefinition;
use api::route_advertisements::RouteAdvertisements;
use k8s_openapi::api::core::v1::Node as KubeNode;
use model::ObjectKey;
use model::intent::Event;
use plan_cluster::fabric;
use plan_cluster::others::{self, Cause, Hold};
use reconcile::Action;

use super::ClusterReconciler;
use super::writes::{Job, What};
use crate::caches::Snapshots;
use crate::key::Key;

impl ClusterReconciler {
    /// The pass of a key whose writes are held; `None` if the usual pass applies.
    pub(super) async fn held_pass(&mut self, key: &Key, snapshots: &Snapshots) -> Option<Action> {
        // The conditions of user-defined networks report the hold.
        if !matches!(key, Key::Fabric | Key::Advertisement(_) | Key::UserNetworks) {
            return None;
        }
        let hold = self.update_hold(snapshots)?;
        if let Key::Advertisement(name) = key {
            let jobs = self.frr_jobs(&hold.plan(&snapshots.complete, name)?);
            return Some(self.write_all::<FRRConfiguration>(key, jobs).await.action());
        }
        if *key != Key::Fabric {
            return None;
        }
        let action = if hold.keeps_fabric {
            let jobs = self.unwanted_advertisements(&hold);
            self.write_all::<RouteAdvertisements>(key, jobs)
                .await
                .action()
        } else {
            self.fabric(&fabric::Plan::default(), &snapshots.complete)
                .await
        };
        self.tell_problems(Key::Fabric, &[hold.problem]);
        Some(action)
    }

    /// Evaluates the hold, and reports each change once.
    fn update_hold(&mut self, snapshots: &Snapshots) -> Option<Hold> {
        let before = self.others.take();
        let hold = others::hold(
            &snapshots.world,
            &snapshots.fabric,
            &self.settings.network.nad,
            self.in_force.configured.network_stays,
            before.as_ref(),
        );
        if before.as_ref().map(|hold| &hold.problem) != hold.as_ref().map(|hold| &hold.problem) {
            match &hold {
                Some(hold) => self.report_hold(hold),
                None => {
                    tracing::info!("writes of RouteAdvertisements and FRRConfigurations resume")
                }
            }
        }
        self.others.clone_from(&hold);
        hold
    }

    fn report_hold(&self, Hold { cause, problem, .. }: &Hold) {
        let events = &self.clients.events;
        let event = Event {
            warning: true,
            reason: problem.reason,
            message: problem.message.clone(),
        };
        match cause {
            // Expected whenever the cluster-manager starts before the first node-agent.
            Cause::Unreported => return tracing::info!(reason = problem.reason, "{problem}"),
            Cause::Reported(node) => {
                let key = ObjectKey::new("", node.as_str());
                let uid = self.caches.nodes.get(&key).map(|entry| entry.uid);
                events.publish::<KubeNode>(&key, &uid.unwrap_or_default(), &event);
            }
            Cause::Accepted(key) | Cause::Annotated(key) => {
                let uid = self.caches.attachments.get(key).map(|entry| entry.uid);
                events.publish::<NetworkAttachmentDefinition>(
                    key,
                    &uid.unwrap_or_default(),
                    &event,
                );
            }
        }
        tracing::warn!(reason = problem.reason, "{problem}");
    }

    /// Deletions of the managed RouteAdvertisements that the hold does not keep.
    fn unwanted_advertisements(&self, hold: &Hold) -> Vec<Job> {
        let ours = fabric::labels();
        self.caches.advertisements.with(|all| {
            let unwanted = all.iter().filter(|(key, entry)| {
                let labels = &entry.value.labels;
                let is_ours = ours
                    .iter()
                    .all(|(key, value)| labels.get(key) == Some(value));
                is_ours && !hold.advertisements.contains(&key.name)
            });
            let jobs = unwanted.map(|(key, entry)| Job {
                key: key.clone(),
                node: None,
                what: What::Delete {
                    uid: entry.uid.clone(),
                },
            });
            jobs.collect()
        })
    }
}
