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
        Ok(Self {
            events: events::queue(&context.kube, &context.node),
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
            (&self.port_groups, planner.port_groups().len()),
            (&self.address_sets, planner.address_sets().len()),
            (&self.invalid, self.problems.len()),
        ] {
            gauge.set(i64::try_from(count).unwrap_or(i64::MAX));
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
