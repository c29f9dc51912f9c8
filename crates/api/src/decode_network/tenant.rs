//! Reads UserDefinedNetworks, and what their namespaces grant them.

use std::collections::BTreeMap;

use model::user_network::tenant::{ADVERTISED_SUBNETS, Grant};
use model::user_network::{NO_OVERLAY, UserTransport};
use serde::Serialize;
use serde_json::{Value, json};

/// The ClusterUserDefinedNetwork `NAMESPACE/NAME` that stands for a UserDefinedNetwork.
///
/// It omits everything with which a tenant could ask for routing: labels, annotations and the transport.
#[must_use]
pub fn as_cluster_network(object: &impl Serialize) -> Value {
    let object = serde_json::to_value(object).unwrap_or_default();
    let metadata = |key: &str| object.get("metadata")?.get(key);
    let spec = |key: &str| object.get("spec")?.get(key);
    let [namespace, name] =
        ["namespace", "name"].map(|key| metadata(key).and_then(Value::as_str).unwrap_or_default());
    json!({
        "metadata": {
            "name": format!("{namespace}/{name}"), "uid": metadata("uid"), "generation": metadata("generation"),
            "creationTimestamp": metadata("creationTimestamp"), "deletionTimestamp": metadata("deletionTimestamp"),
            "finalizers": metadata("finalizers"),
        },
        "spec": {
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
            "network": {"topology": spec("topology"), "layer2": spec("layer2"), "layer3": spec("layer3")},
        },
        "status": object.get("status"),
    })
}

pub(super) fn grant(annotations: &BTreeMap<String, String>) -> Option<Grant> {
    let transport = annotations.get(NO_OVERLAY).map(|text| match text.as_str() {
        "disabled" => Ok(UserTransport::Geneve),
        text => super::parse_transport(text),
    });
    let subnets = match annotations.get(ADVERTISED_SUBNETS) {
        None if matches!(transport, None | Some(Ok(UserTransport::Geneve))) => return None,
        None => Err(format!(
            "annotation {NO_OVERLAY} also needs annotation {ADVERTISED_SUBNETS}"
        )),
        Some(text) => {
            let parsed: Result<_, _> = text
                .split(',')
                .map(|subnet| subnet.trim().parse())
                .collect();
            parsed.map_err(|_| {
                format!(
                    "annotation {ADVERTISED_SUBNETS} is {text:?}; allowed: comma-separated CIDRs"
                )
            })
        }
    };
    Some(Grant { subnets, transport })
}
