//! Reports the component's state as metrics, logs and events.

use std::collections::{BTreeMap, BTreeSet};

use agent_core::Context;
use agent_core::events;
use k8s_openapi::api::networking::v1::NetworkPolicy;
use model::ObjectKey;
use model::intent::Event;
use plan_policy::Planner;
use prometheus::IntGauge;

use crate::inputs::Inputs;

pub(crate) struct Reporter {
    events: events::Queue,
    /// The UID and problem of each policy that has been reported.
    problems: BTreeMap<ObjectKey, (String, String)>,
    /// The same for pods and namespaces, with the inputs' revision.
    unusable: (u64, BTreeMap<ObjectKey, (String, String)>),
    port_groups: IntGauge,
    address_sets: IntGauge,
    invalid: IntGauge,
    remote_pods: IntGauge,
}

impl Reporter {
    pub(crate) fn new(context: &Context) -> Result<Self, prometheus::Error> {
        let gauge = |name: &str, help: &str| {
            let gauge = IntGauge::new(name, help)?;
            context.registry.register(Box::new(gauge.clone()))?;
            Ok::<_, prometheus::Error>(gauge)
        };
        Ok(Self {
            events: events::queue(&context.kube, &context.node),
            problems: BTreeMap::new(),
            unusable: Default::default(),
            port_groups: gauge(
                "noverlay_network_policy_port_groups",
                "Port groups of NetworkPolicies that select a pod on this node.",
            )?,
            address_sets: gauge(
                "noverlay_network_policy_address_sets",
                "Address sets for the peers of NetworkPolicies on this node.",
            )?,
            remote_pods: gauge(
                "noverlay_network_policy_remote_pods",
                "Pods of other nodes that are watched as possible peers of NetworkPolicies.",
            )?,
            invalid: gauge(
                "noverlay_network_policy_invalid",
                "NetworkPolicies that select a pod on this node and cannot be translated.",
            )?,
        })
    }

    /// Reports each new problem of the policies that were `planned`, once.
    pub(crate) fn planned(
        &mut self,
        planned: &BTreeSet<ObjectKey>,
        planner: &Planner,
        inputs: &Inputs,
    ) {
        for key in planned {
            let known = self.problems.remove(key);
            let Some((problem, uid)) = planner
                .problem(key)
                .and_then(|p| Some((p, inputs.policy_uid(key)?)))
            else {
                continue;
            };
            let current = (uid.clone(), problem.to_owned());
            if known.as_ref() != Some(&current) {
                self.publish(key, &uid, problem);
            }
            self.problems.insert(key.clone(), current);
        }
        for (gauge, count) in [
            (
                &self.port_groups,
                planner.port_groups().len() + planner.shared_rules().count(),
            ),
            (&self.address_sets, planner.address_sets().len()),
            (&self.remote_pods, inputs.remote_pods()),
            (&self.invalid, self.problems.len()),
        ] {
            gauge.set(i64::try_from(count).unwrap_or(i64::MAX));
        }
    }

    /// Reports each new problem of the local pods and their namespaces, once.
    pub(crate) fn inputs(&mut self, inputs: &Inputs) {
        let revision = inputs.problems_revision();
        if revision == self.unusable.0 {
            return;
        }
        let (_, known) = std::mem::replace(&mut self.unusable, (revision, inputs.problems()));
        let current = self.unusable.1.iter();
        for (key, (uid, problem)) in current.filter(|(key, now)| known.get(key) != Some(now)) {
            let (kind, effect) = if key.namespace.is_empty() {
                ("Namespace", "matches no NetworkPolicy peer by its labels")
            } else {
                (
                    "Pod",
                    "matches no NetworkPolicy peer, and any policy in its namespace isolates it",
                )
            };
            let event = Event {
                warning: true,
                reason: "InvalidPolicyPeer",
                message: format!("{kind} {key} {effect}: {problem}"),
            };
            tracing::warn!("{}", event.message);
            self.events.publish_on(("v1", kind), key, uid, &event);
        }
    }

    fn publish(&self, key: &ObjectKey, uid: &str, problem: &str) {
        let event = Event {
            warning: true,
            reason: "InvalidNetworkPolicy",
            message: format!(
                "NetworkPolicy {key} isolates its pods and allows no traffic: {problem}"
            ),
        };
        tracing::warn!("{}", event.message);
        self.events.publish::<NetworkPolicy>(key, uid, &event);
    }
}
