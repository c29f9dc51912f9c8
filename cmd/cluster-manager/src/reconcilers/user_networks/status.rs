//! Conditions of ClusterUserDefinedNetworks, their events and series.
//! In: planned conditions, refusals, pods that hold objects. Out: status, events. Invariant: a condition is about the generation
//! that it was made from; an event is published where its condition says something new.
//! Not here: the conditions (`plan_cluster`).

use std::collections::{BTreeMap, BTreeSet};

use api::cluster_user_defined_network::ClusterUserDefinedNetwork;
use api::user_defined_network::UserDefinedNetwork;
use kube_edge::WriteError;
use model::Problem;
use model::intent::{Condition, Event};
use model::user_network::tenant;
use plan_cluster::attachments::{SYNC_ERROR, TENANT_SYNC_ERROR, sync_error, unmanaged_primaries};
use plan_cluster::transition;
use plan_cluster::transport::BESIDE;
use plan_cluster::{network_support, tenants};
use serde_json::json;

use super::super::ClusterReconciler;
use super::super::advertisement::conditions;
use crate::caches::{ExistingCondition, Planned};
use crate::key::Key;

/// The conditions that are removed when they no longer apply.
const OPTIONAL: [&str; 4] = [
    BESIDE,
    transition::CONDITION,
    tenants::GRANTED,
    network_support::CONDITION,
];

impl ClusterReconciler {
    /// `NetworkCreated` with what the API server refused and which pods hold objects.
    pub(super) fn with_refusals(
        &self,
        name: &str,
        mut condition: Condition,
        in_use: &BTreeMap<String, Vec<String>>,
    ) -> Condition {
        let refused = self.refusals.of(&Key::UserNetworks).into_iter();
        let of_network = refused.filter(|r| {
            r.object.ends_with(&format!("/{name}")) || r.object.ends_with(&format!(" {name}"))
        });
        let mut wrong: Vec<String> = of_network
            .map(|r| format!("cannot {} {}: {}", r.verb, r.object, r.words))
            .collect();
        wrong.extend(in_use.get(name).into_iter().flatten().cloned());
        if !wrong.is_empty() {
            if !condition.status && condition.reason == sync_error(name) {
                wrong.push(condition.message);
            }
            condition.status = false;
            sync_error(name).clone_into(&mut condition.reason);
            condition.message = wrong.join("; ");
        }
        condition.fitted()
    }

    /// Publishes one event for each hand-written attachment of a primary network.
    pub(super) fn report_unmanaged(&mut self, world: &plan_cluster::World) {
        let reported = std::mem::take(&mut self.unmanaged_attachments);
        for key in unmanaged_primaries(world) {
            let Some(entry) = self.caches.attachments.get(key) else {
                continue;
            };
            if !reported.contains(&entry.uid) {
                let event = Event {
                    warning: true,
                    reason: "NetworkNotSupported",
                    message: "spec.config has role primary, which needs a UserDefinedNetwork or ClusterUserDefinedNetwork; delete this object and create one of those".to_owned(),
                };
                self.clients
                    .events
                    .publish::<api::nad::NetworkAttachmentDefinition>(key, &entry.uid, &event);
            }
            self.unmanaged_attachments.insert(entry.uid);
        }
    }

    /// Nothing is told any more of networks that are gone.
    pub(super) fn forget_networks(&mut self, there: BTreeSet<String>) {
        for name in self.networks_told.difference(&there) {
            self.clients.metrics.forget_network(name, &[]);
        }
        self.networks_told = there;
    }

    /// Writes the conditions where they differ, and an event for each that is not True and says something new.
    pub(super) async fn network_status(
        &self,
        name: &str,
        planned: Option<&Planned>,
        wanted: &[Condition],
    ) -> Result<(), WriteError> {
        if tenant::kind_of(name) == tenant::KIND {
            self.write_conditions::<UserDefinedNetwork>(name, planned, wanted)
                .await
        } else {
            self.write_conditions::<ClusterUserDefinedNetwork>(name, planned, wanted)
                .await
        }
    }

    async fn write_conditions<K: kube::Resource<DynamicType = ()>>(
        &self,
        name: &str,
        planned: Option<&Planned>,
        wanted: &[Condition],
    ) -> Result<(), WriteError> {
        let key = tenant::key_of(name);
        let Some(entry) = self.caches.network(&key) else {
            return Ok(());
        };
        // Another object of this name, or one that is new: the next pass is about it.
        let Some(planned) = planned.filter(|planned| planned.uid == entry.uid) else {
            return Ok(());
        };
        let (existing, generation) = (&entry.value.conditions, planned.generation);
        self.clients.metrics.forget_network(name, wanted);
        // Tenants must not create series or alerts.
        for condition in wanted.iter().filter(|_| key.namespace.is_empty()) {
            let metric = &self.clients.metrics.network_condition;
            metric
                .with_label_values(&[name, condition.kind])
                .set(i64::from(condition.status));
        }
        let says = |w: &Condition| {
            existing.iter().any(|s| {
                s.kind == w.kind
                    && s.status == w.status
                    && s.reason == w.reason
                    && s.message == w.message
            })
        };
        let is_current = |w: &Condition| {
            existing
                .iter()
                .any(|s| s.kind == w.kind && s.generation == generation)
        };
        let mut obsolete = OPTIONAL.to_vec();
        obsolete.retain(|kind| wanted.iter().all(|w| w.kind != *kind));
        let is_surplus = |s: &ExistingCondition| obsolete.contains(&s.kind.as_str());
        let has_all = wanted.iter().all(|w| says(w) && is_current(w));
        if has_all && !existing.iter().any(is_surplus) {
            return Ok(());
        }
        let status = json!({"conditions": conditions(wanted, existing, generation)});
        let writer = &self.clients.writer;
        writer
            .apply_status_without::<K>(&key, status, obsolete.as_slice())
            .await?;
        for condition in wanted.iter().filter(|c| is_problem(c) && !says(c)) {
            let event = Event {
                warning: true,
                reason: event_reason(&condition.reason),
                message: condition.message.clone(),
            };
            self.clients.events.publish::<K>(&key, &entry.uid, &event);
        }
        Ok(())
    }
}

/// What is wrong with a network: its conditions that are not True.
pub(super) fn problems<'a>(
    name: &'a str,
    conditions: &'a [Condition],
) -> impl Iterator<Item = Problem> + 'a {
    let bad = conditions.iter().filter(|condition| is_problem(condition));
    bad.map(move |condition| {
        let subject = format!("{}/{name}", tenant::kind_of(name));
        Problem::new(
            subject,
            event_reason(&condition.reason),
            condition.message.as_str(),
        )
    })
}

/// Every new network briefly lacks its subnets, and a failed allocation has an event of its own.
fn is_problem(condition: &Condition) -> bool {
    !condition.status && condition.kind != tenants::ALLOCATED
}

/// Reasons of events are from a closed set.
fn event_reason(reason: &str) -> &'static str {
    const KNOWN: [&str; 13] = [
        TENANT_SYNC_ERROR,
        transition::CHANGING,
        SYNC_ERROR,
        "NoOverlayAnnotationInvalid",
        "SubnetsInUse",
        "MTUTooLarge",
        "NetworkAttachmentDefinitionDeleted",
        "NetworkNotSupported",
        "RouteAdvertisementsNotEnabled",
        "ManagedTopologyMissing",
        "NoOverlayRouteAdvertisementsIsMissing",
        "NoOverlayRouteAdvertisementsNotAccepted",
        "NoOverlayRouteAdvertisementsLeavesOut",
    ];
    KNOWN
        .into_iter()
        .find(|known| *known == reason)
        .unwrap_or("NetworkNotReady")
}
