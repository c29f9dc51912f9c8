//! Reduces pods to the labels and conditions that `why --port` needs.
//! In: NetworkPolicies and Services, then pods. Out: pods without the labels that no selector uses.
//! Invariant: every saved selector matches the same pods as in the cluster.

use std::collections::BTreeSet;

use serde_json::Value;

/// The label keys of the selectors seen so far.
#[derive(Default)]
pub(super) struct SelectorKeys(BTreeSet<String>);

impl SelectorKeys {
    /// Adds the keys in a NetworkPolicy or Service.
    pub(super) fn collect(&mut self, value: &Value) {
        for item in value.as_array().into_iter().flatten() {
            self.collect(item);
        }
        for (name, member) in value.as_object().into_iter().flatten() {
            match (name.as_str(), member) {
                ("matchLabels" | "selector", Value::Object(labels)) => {
                    self.0.extend(labels.keys().cloned())
                }
                ("key", Value::String(key)) => self.0.extend([key.clone()]),
                _ => self.collect(member),
            }
        }
    }

    pub(super) fn reduce(&self, pod: &mut Value) {
        if let Some(Value::Object(labels)) = pod.pointer_mut("/metadata/labels") {
            labels.retain(|key, _| self.0.contains(key));
        }
        if let Some(Value::Array(conditions)) = pod.pointer_mut("/status/conditions") {
            conditions.retain(|c| {
                c.get("type")
                    .is_some_and(|name| name == agent_core::attached::TYPE)
            });
        }
    }
}
