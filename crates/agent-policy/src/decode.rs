//! Decodes Kubernetes objects into the planner's inputs.

pub mod admin;
pub mod pod;
pub mod policy;

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt;
use plan_policy::{Labels, Protocol};

/// Nodes store the labels of all pods and namespaces, and search them for each selector.
const MAX_LABEL_BYTES: usize = 32_768;

/// The labels of a pod or namespace.
///
/// # Errors
/// If they exceed the size limit.
pub fn labels(labels: &BTreeMap<String, String>) -> Result<Labels, String> {
    let bytes: usize = labels
        .iter()
        .map(|(key, value)| key.len() + value.len())
        .sum();
    if bytes > MAX_LABEL_BYTES {
        return Err(format!(
            "metadata.labels: {bytes} bytes exceed the limit of {MAX_LABEL_BYTES}"
        ));
    }
    Ok(labels.into())
}

/// A node's labels, and the IP addresses in its status.
#[must_use]
pub fn node(node: &Node) -> plan_policy::Node {
    let entries = node
        .status
        .iter()
        .flat_map(|status| &status.addresses)
        .flatten();
    plan_policy::Node {
        labels: node.labels().into(),
        addresses: entries
            .filter_map(|entry| entry.address.parse().ok())
            .collect(),
    }
}

/// A `resourceVersion` as a number. Versions of one resource type can be compared.
pub(crate) fn version(text: Option<&str>) -> u64 {
    text.and_then(|text| text.parse().ok()).unwrap_or_default()
}

/// A `protocol` field, which defaults to TCP.
fn protocol(text: Option<&str>) -> Result<Protocol, String> {
    match text {
        None | Some("TCP") => Ok(Protocol::Tcp),
        Some("UDP") => Ok(Protocol::Udp),
        Some("SCTP") => Ok(Protocol::Sctp),
        Some(other) => Err(format!("protocol: {other:?} is not one of TCP, UDP, SCTP")),
    }
}
