//! `k8s.ovn.org/v1` EgressService, and its decoder. Apart from `status.noverlay`, the fields are those of OVN-Kubernetes.
//!
//! The assignment is in the status, because a tenant who may edit the object could forge an annotation.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::{CustomResource, KubeSchema, ResourceExt};
use model::egress_service as domain;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::egress_request::{slot, slots_text};

const BY_ADDRESS: &str = "LoadBalancerIP";

/// Lets the pods of the LoadBalancer Service with the same name leave the cluster with its address.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "k8s.ovn.org",
    version = "v1",
    kind = "EgressService",
    plural = "egressservices",
    singular = "egressservice",
    namespaced,
    status = "EgressServiceStatus",
    printcolumn = r#"{"name":"Assigned Host","type":"string","jsonPath":".status.host"}"#,
    printcolumn = r#"{"name":"Problem","type":"string","jsonPath":".status.noverlay.problem"}"#
)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct EgressServiceSpec {
    /// LoadBalancerIP, which is the default. noverlay does not support Network.
    #[serde(
        default,
        rename = "sourceIPBy",
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(regex(pattern = "^(LoadBalancerIP|Network)$"))]
    pub source_ip_by: Option<String>,
    /// The nodes that may be the host. Without it, any node may.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_selector: Option<LabelSelector>,
    /// A routing table. noverlay does not support it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network: Option<String>,
}

/// The assignment.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct EgressServiceStatus {
    /// The egress node. It is empty if there is none.
    pub host: String,
    /// What the node-agents need.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub noverlay: Option<EgressServiceAssignment>,
}

/// noverlay's part of the status.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct EgressServiceAssignment {
    /// The Service's selector.
    #[x_kube(merge_strategy = MapMerge::Atomic)]
    pub selector: BTreeMap<String, String>,
    /// The datapath's number for each address, as `ADDRESS/NETWORK=SLOT,...`.
    pub slots: String,
    /// Why there is no host, or traffic is lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

/// Decodes an object, whose `spec` may be absent.
#[must_use]
pub fn read(object: &impl Serialize) -> domain::EgressService {
    let (mut value, mut out) = (
        serde_json::to_value(object).unwrap_or_default(),
        domain::EgressService::default(),
    );
    if let Some(fields) = value.as_object_mut() {
        fields.entry("spec").or_insert(json!({}));
    }
    let object: EgressService = match serde_json::from_value(value) {
        Ok(object) => object,
        Err(error) => {
            out.error = Some(error.to_string());
            return out;
        }
    };
    out.created = object
        .creation_timestamp()
        .map_or(0, |time| time.0.as_second());
    out.error = nodes(&object).map(|nodes| out.nodes = nodes).err();
    let status = object.status.unwrap_or_default();
    let own = status.noverlay.unwrap_or_default();
    out.status.host = (!status.host.is_empty()).then(|| status.host.as_str().into());
    out.status.slots = own.slots.split(',').filter_map(slot).collect();
    (out.status.pods, out.status.problem) = (own.selector, own.problem);
    out
}

fn nodes(object: &EgressService) -> Result<model::LabelSelector, String> {
    let (spec, label) = (
        &object.spec,
        format!(
            "{}-{}",
            object.namespace().unwrap_or_default(),
            object.name_any()
        ),
    );
    if let Some(mode) = spec
        .source_ip_by
        .as_ref()
        .filter(|mode| *mode != BY_ADDRESS)
    {
        return Err(format!(
            "spec.sourceIPBy: {mode:?} is not supported; allowed: {BY_ADDRESS}"
        ));
    }
    if let Some(network) = spec.network.as_ref().filter(|name| !name.is_empty()) {
        return Err(format!(
            "spec.network: {network:?} is not supported; allowed: no value, for the host's own routes"
        ));
    }
    if label.len() > 63 {
        return Err(format!(
            "metadata.name: the host's label {label} is too long; allowed: 63 characters"
        ));
    }
    crate::selector::decode(&spec.node_selector.clone().unwrap_or_default())
        .map_err(|error| format!("spec.nodeSelector: {error}"))
}

/// The status for a server-side apply.
#[must_use]
pub fn encode(status: &domain::Status) -> Value {
    let own = EgressServiceAssignment {
        selector: status.pods.clone(),
        slots: slots_text(&status.slots),
        problem: status.problem.clone(),
    };
    json!({"host": status.host.as_ref().map_or("", |host| host.as_str()), "noverlay": own})
}
