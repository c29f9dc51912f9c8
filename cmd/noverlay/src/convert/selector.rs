//! Converts the old `spec.networkSelector` of a RouteAdvertisements.
//! In: a label selector. Out: an entry of `spec.networkSelectors` that selects the same networks.

use serde_json::{Value, json};

/// Only the default network had this label.
const DEFAULT_NETWORK: &str = "k8s.ovn.org/default-network";

pub(super) fn convert(old: Value, notes: &mut Vec<String>) -> Value {
    let labels = old.get("matchLabels").and_then(Value::as_object);
    let expressions = old.get("matchExpressions").and_then(Value::as_array);
    let labels = labels
        .into_iter()
        .flatten()
        .map(|(key, _)| key == DEFAULT_NETWORK);
    let expressions = expressions.into_iter().flatten().map(|expression| {
        let text = |key: &str| expression.get(key).and_then(Value::as_str);
        text("key") == Some(DEFAULT_NETWORK) && matches!(text("operator"), Some("Exists" | "In"))
    });
    let requires_default: Vec<bool> = labels.chain(expressions).collect();
    if !requires_default.contains(&true) {
        notes.push("moved spec.networkSelector to a ClusterUserDefinedNetworks entry of spec.networkSelectors".to_owned());
        return json!({
            "networkSelectionType": "ClusterUserDefinedNetworks",
            "clusterUserDefinedNetworkSelector": {"networkSelector": old},
        });
    }
    notes.push(format!(
        "converted spec.networkSelector to a DefaultNetwork entry of spec.networkSelectors, because it selects by {DEFAULT_NETWORK}"
    ));
    if requires_default.contains(&false) {
        notes.push("removed the other requirements of spec.networkSelector: a DefaultNetwork entry has no selector".to_owned());
    }
    json!({"networkSelectionType": "DefaultNetwork"})
}
