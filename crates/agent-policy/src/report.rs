//! Reports the component's state as readiness, metrics, logs and events.

use std::collections::{BTreeMap, BTreeSet};

use agent_core::Context;
use k8s_openapi::api::networking::v1::NetworkPolicy;
use kube_edge::events::Publisher;
use model::ObjectKey;
use model::intent::Event;
use plan_policy::Planner;
use prometheus::IntGauge;
use telemetry::Readiness;

use crate::inputs::Inputs;

const CONDITION: &str = "network-policy";

pub(crate) struct Reporter {
    readiness: Readiness,
    events: Publisher,
    /// The UID and problem of each policy that has been reported.
    problems: BTreeMap<ObjectKey, (String, String)>,
    port_groups: IntGauge,
    address_sets: IntGauge,
    invalid: IntGauge,
}

impl Reporter {
    pub(crate) fn new(context: &Context) -> Result<Self, prometheus::Error> {
        let gauge = |name: &str, help: &str| {
            let gauge = IntGauge::new(name, help)?;
            context.registry.register(Box::new(gauge.clone()))?;
            Ok::<_, prometheus::Error>(gauge)
        };
        context.readiness.set(CONDITION, false);
        Ok(Self {
            readiness: context.readiness.clone(),
            events: Publisher::new(context.kube.clone(), "node-agent", context.node.as_str()),
            problems: BTreeMap::new(),
            port_groups: gauge(
                "noverlay_network_policy_port_groups",
                "Port groups of NetworkPolicies that select a pod on this node.",
            )?,
            address_sets: gauge(
                "noverlay_network_policy_address_sets",
                "Address sets for the peers of NetworkPolicies on this node.",
            )?,
            invalid: gauge(
                "noverlay_network_policy_invalid",
                "NetworkPolicies that select a pod on this node and cannot be translated.",
            )?,
        })
    }

    /// Sets readiness. `awaited` is what keeps the rows from being up to date.
    pub(crate) fn waiting_for(&self, awaited: Option<&str>) {
        let cause = awaited.map(|what| format!("waiting for {what}"));
        self.readiness.explain(CONDITION, cause.as_deref());
        self.readiness.set(CONDITION, awaited.is_none());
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
                self.publish(key.clone(), uid, problem);
            }
            self.problems.insert(key.clone(), current);
        }
        for (gauge, count) in [
            (&self.port_groups, planner.port_groups().len()),
            (&self.address_sets, planner.address_sets().len()),
            (&self.invalid, self.problems.len()),
        ] {
            gauge.set(i64::try_from(count).unwrap_or(i64::MAX));
        }
    }

    fn publish(&self, key: ObjectKey, uid: String, problem: &str) {
        let event = Event {
            warning: true,
            reason: "InvalidNetworkPolicy",
            message: format!(
                "NetworkPolicy {key} isolates its pods and allows no traffic: {problem}"
            ),
        };
        tracing::warn!("{}", event.message);
        let events = self.events.clone();
        tokio::spawn(async move { events.publish::<NetworkPolicy>(&key, &uid, &event).await });
    }
}
