//! Decodes Kubernetes objects into the planner's inputs.

pub mod admin;
pub mod logging;
pub mod peers;
pub mod pod;
pub mod policy;

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt;
use model::node::addresses::{HOST_PORTS, NodeAddresses};
use model::node::annotation;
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

/// All addresses that a node has published.
#[must_use]
pub fn node_addresses(object: &Node) -> NodeAddresses {
    let (decoded, mut addresses) = (api::decode_node(object), NodeAddresses::default());
    let others = object.annotations().get(annotation::OTHER_ADDRESSES);
    let others: Option<Vec<std::net::IpAddr>> =
        others.and_then(|text| serde_json::from_str(text).ok());
    addresses.host = decoded.own_addresses();
    addresses.host.extend(node(object).addresses);
    addresses
        .host
        .extend(others.iter().chain(decoded.encap_ips.known()).flatten());
    addresses.host_ports = object
        .annotations()
        .get(HOST_PORTS)
        .cloned()
        .unwrap_or_default();
    addresses.subnets = decoded
        .subnets
        .known()
        .map(|all| BTreeMap::clone(all))
        .unwrap_or_default();
    addresses
}

/// The addresses that lead each pod to its own node: the host's in the masquerade subnets, and the management ports' in `subnets`.
#[must_use]
pub fn local_addresses(
    masquerade: &[model::Prefix],
    subnets: BTreeMap<model::NetworkName, Vec<model::Prefix>>,
) -> NodeAddresses {
    let mut addresses = NodeAddresses::default();
    addresses.host = masquerade
        .iter()
        .filter_map(|subnet| subnet.nth(2))
        .collect();
    addresses.subnets = subnets;
    addresses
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
