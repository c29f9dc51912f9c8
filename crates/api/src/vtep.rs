//! `k8s.ovn.org/v1` VTEP, with the fields of OVN-Kubernetes, and the Node annotation with its addresses.

use std::borrow::Cow;
use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use kube::{CustomResource, KubeSchema};
use model::evpn::{Addresses, NODE_ANNOTATION, NodeVteps, Vtep};
use model::node::annotation::OTHER_ADDRESSES;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::user_defined_network::ruled;

/// The addresses at which the nodes send and receive the VXLAN packets of EVPN networks.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "k8s.ovn.org",
    version = "v1",
    kind = "VTEP",
    plural = "vteps",
    singular = "vtep",
    status = "VtepStatus",
    printcolumn = r#"{"name":"Accepted","type":"string","jsonPath":".status.conditions[?(@.type==\"Accepted\")].status"}"#,
    printcolumn = r#"{"name":"Reason","type":"string","jsonPath":".status.conditions[?(@.type==\"Accepted\")].reason"}"#
)]
#[x_kube(
    validation = Rule::new("self.mode != 'Managed' || oldSelf.cidrs.all(old, self.cidrs.exists(now, cidr(now).containsCIDR(old)))")
        .message("the cidrs of a Managed VTEP can only grow, because nodes have addresses in them"),
    validation = Rule::new("self.mode == oldSelf.mode").message("mode is immutable, because a change would take the nodes' addresses away")
)]
#[non_exhaustive]
pub struct VtepSpec {
    /// Each node has one address in these ranges.
    pub cidrs: Ranges,
    /// With `Managed`, noverlay allocates and configures the addresses. With `Unmanaged`, each node must already have one.
    #[serde(default)]
    pub mode: Mode,
}

ruled!(
    /// IP ranges.
    Ranges(Vec<String>) = {
        "type": "array",
        "minItems": 1,
        "maxItems": 20,
        "x-kubernetes-list-type": "atomic",
        "items": {
            "type": "string",
            "maxLength": 43,
            "x-kubernetes-validations": [{"rule": "isCIDR(self) && cidr(self).masked() == cidr(self)", "message": "must be a CIDR without host bits, such as 192.0.2.0/24"}]
        }
    }
);

/// Who assigns the addresses.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
#[expect(
    missing_docs,
    reason = "documented variants would turn the schema's enum into oneOf"
)]
pub enum Mode {
    #[default]
    Managed,
    Unmanaged,
}

/// Whether every node has an address.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct VtepStatus {
    /// `Accepted` names the nodes that have none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

/// Decodes an object.
#[must_use]
pub fn read(object: &impl Serialize) -> Vtep {
    let mut vtep = Vtep::default();
    match serde_json::to_value(object).and_then(serde_json::from_value::<VTEP>) {
        Ok(object) => {
            vtep.created =
                crate::decode_network::seconds(object.metadata.creation_timestamp.as_ref());
            vtep.is_managed = object.spec.mode == Mode::Managed;
            for (index, text) in object.spec.cidrs.0.iter().enumerate() {
                match text.parse() {
                    Ok(cidr) => vtep.cidrs.push(cidr),
                    Err(error) => vtep.error = Some(format!("spec.cidrs[{index}]: {error}")),
                }
            }
        }
        Err(error) => vtep.error = Some(format!("the object cannot be read: {error}")),
    }
    vtep
}

/// Decodes a Node's annotations. The cluster-manager replaces an unreadable address.
#[must_use]
pub fn read_node(metadata: &ObjectMeta) -> NodeVteps {
    let text = |key: &str| {
        metadata
            .annotations
            .as_ref()
            .and_then(|all| all.get(key))
            .map_or("", String::as_str)
    };
    let recorded: BTreeMap<String, Value> =
        serde_json::from_str(text(NODE_ANNOTATION)).unwrap_or_default();
    let first = |entry: &Value| {
        entry
            .get("ips")?
            .as_array()?
            .iter()
            .find_map(|ip| ip.as_str()?.parse().ok())
    };
    let mut node = NodeVteps::default();
    node.recorded.extend(
        recorded
            .into_iter()
            .filter_map(|(name, entry)| Some((name, first(&entry)?))),
    );
    node.other_addresses = serde_json::from_str(text(OTHER_ADDRESSES)).unwrap_or_default();
    node
}

/// The merge patch that gives a Node these addresses.
#[must_use]
pub fn node_patch(addresses: &Addresses) -> Value {
    let entries = Value::from_iter(
        addresses
            .iter()
            .map(|(name, ip)| (name, json!({"ips": [ip]}))),
    );
    json!({"metadata": {"annotations": {NODE_ANNOTATION: (!addresses.is_empty()).then(|| entries.to_string())}}})
}
