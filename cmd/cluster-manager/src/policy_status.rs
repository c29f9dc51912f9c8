//! The loop that writes the status of administrator policies, EgressFirewalls and EgressQoS objects.
//! In: the objects, through the node-agent's decoder. Out: whether each can be enforced as written.
//! Invariant: a change of an object causes at most one status change, whatever the number of nodes.
//! Not here: failures on a node, which make its node-agent unready.

use std::collections::BTreeMap;

use agent_policy::decode::admin;
use api::egress_qos::{self, EgressQoS};
use daemon::Daemon;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use kube::api::{Api, ApiResource, DynamicObject};
use kube_edge::{Cache, Installed, Leadership, Writer};
use model::ObjectKey;
use reconcile::{Action, Reconciler, Timing, WorkQueue};
use serde_json::{Value, json};
use telemetry::Chain;

const CONDITION: &str = "Accepted";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Policy(admin::Kind),
    Qos,
}

impl Kind {
    fn enabled(has_policies: bool, has_qos: bool) -> impl Iterator<Item = Self> {
        admin::Kind::ALL
            .into_iter()
            .filter(move |_| has_policies)
            .map(Self::Policy)
            .chain(has_qos.then_some(Self::Qos))
    }

    fn resource(self) -> ApiResource {
        match self {
            Self::Policy(kind) => kind.resource(),
            Self::Qos => ApiResource::erase::<EgressQoS>(&()),
        }
    }
}

struct StatusReconciler {
    /// The status that each object still needs.
    updates: BTreeMap<Kind, Cache<Option<Value>>>,
    writer: Writer,
}

/// Starts the watches and the loop. The writer must be gated by `leadership`.
pub(crate) fn spawn(
    daemon: &mut Daemon,
    client: &kube::Client,
    installed: &Installed,
    writer: Writer,
    leadership: Leadership,
    settings: &settings::Settings,
) {
    let queue = WorkQueue::new();
    let updates = Kind::enabled(
        settings.pod_network.network_policy,
        settings.pod_network.cni,
    )
    .map(|kind| {
        let (api, queue) = (
            Api::all_with(client.clone(), &kind.resource()),
            queue.clone(),
        );
        let changed = move |key: Option<&ObjectKey>| match key {
            Some(key) => queue.enqueue((kind, key.clone())),
            None => queue.resync(),
        };
        let decode = move |object: &DynamicObject| update(kind, object);
        (kind, installed.watch(api, None, decode, changed))
    });
    let reconciler = StatusReconciler {
        updates: updates.collect(),
        writer,
    };
    let run = reconcile::run(
        reconciler,
        queue.clone(),
        Timing::default(),
        daemon.stopped(),
    );
    daemon.spawn_loop("policy status", run);
    daemon.spawn_source("policy status leadership", async move {
        let mut term = None;
        loop {
            term = leadership.changed(term).await;
            queue.resync();
        }
    });
}

/// `None` if the status is up to date.
fn update(kind: Kind, object: &DynamicObject) -> Option<Value> {
    let problems = match kind {
        Kind::Policy(kind) => admin::decode(kind, object).problems,
        Kind::Qos => egress_qos::read(object).problems,
    };
    let stored = object.data.get("status").unwrap_or(&Value::Null);
    if kind == Kind::Policy(admin::Kind::Firewall) {
        return firewall_status(&problems, stored);
    }
    let (status, reason, message) = if problems.is_empty() {
        ("True", "SetupSucceeded", "all rules are valid".to_owned())
    } else {
        ("False", "SetupFailed", problems.join("\n"))
    };
    let mut conditions = stored["conditions"].as_array().into_iter().flatten();
    let old = conditions.find(|old| old["type"] == CONDITION && old["status"] == status);
    let time = old.map_or_else(
        || json!(Time(Timestamp::now())),
        |old| old["lastTransitionTime"].clone(),
    );
    let new = json!({
        "type": CONDITION, "status": status, "reason": reason, "message": message,
        "observedGeneration": object.metadata.generation, "lastTransitionTime": time,
    });
    let summary = if problems.is_empty() {
        "EgressQoS Rules applied"
    } else {
        "EgressQoS Rules not correctly applied"
    };
    (old != Some(&new)).then(|| match kind {
        Kind::Policy(_) => json!({"conditions": [new]}),
        Kind::Qos => json!({"conditions": [new], "status": summary}),
    })
}

/// The summaries are those of OVN-Kubernetes, because scripts wait for them.
fn firewall_status(problems: &[String], stored: &Value) -> Option<Value> {
    let summary = if problems.is_empty() {
        "EgressFirewall Rules applied"
    } else {
        "EgressFirewall Rules not correctly applied"
    };
    // An apply cannot remove the messages of other field managers.
    let messages = stored["messages"].as_array().into_iter().flatten();
    let own = messages
        .filter_map(Value::as_str)
        .filter(|text| text.starts_with("spec"));
    let is_current = stored["status"] == summary && own.eq(problems);
    (!is_current).then(|| json!({"status": summary, "messages": problems}))
}

impl Reconciler for StatusReconciler {
    type Key = (Kind, ObjectKey);

    async fn keys(&mut self) -> Option<Vec<Self::Key>> {
        let mut keys = Vec::new();
        for (kind, cache) in &self.updates {
            cache.with(|all| keys.extend(all.keys().map(|key| (*kind, key.clone()))));
        }
        Some(keys)
    }

    async fn reconcile(&mut self, (kind, key): &Self::Key) -> Action {
        let Some(status) = self
            .updates
            .get(kind)
            .and_then(|cache| cache.get(key)?.value)
        else {
            return Action::NoChange;
        };
        let resource = kind.resource();
        match self
            .writer
            .apply_status_of(&resource, key, status, &[])
            .await
        {
            Ok(()) => Action::Done,
            Err(error) if error.is_not_leading() || error.code() == Some(404) => Action::NoChange,
            Err(error) => {
                tracing::warn!(error = %Chain(&error), "cannot write a policy's status, retrying");
                Action::Requeue
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_is_written_once_for_each_change() {
        for kind in Kind::enabled(true, true) {
            let spec = json!({"tier": "Admin", "priority": 1, "subject": {"namespaces": {}}});
            let mut object =
                DynamicObject::new("default", &kind.resource()).data(json!({"spec": spec}));
            for rules in [
                json!([]),
                json!([{"dscp": 64}, {"dscp": 1}]),
                json!([{}]),
                json!([]),
            ] {
                object.data["spec"]["egress"] = rules;
                object.data["status"] = update(kind, &object).unwrap();
                assert_eq!(update(kind, &object), None);
            }
        }
    }
}
