//! What caches keep of objects.
//! In: objects without their Rust type. Out: what passes look at. Invariant: one that cannot be read is there, with the reason.
//! Not here: the fields (`api`).

use api::frr_state::BGPSessionState;
use api::route_advertisements::{RouteAdvertisements, RouteAdvertisementsStatus};
use api::user_defined_network::NetworkStatus;
use k8s_openapi::api::core::v1::Node as KubeNode;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::core::DynamicObject;
use model::frr::Source;
use model::node::annotation::AGENT_SILENT;
use model::{ObjectKey, intent};
use plan_cluster::sessions::End;
use plan_cluster::{MANAGED_BY, routes_ready};
use serde_json::Value;

use super::{Advertisement, ExistingCondition, NodeEntry, SessionReport, UserNetwork};
use model::transport::NetworkTransport;

/// A session of the default VRF; frr-k8s writes IPv6 addresses whole, with dashes for colons.
pub(crate) fn session(object: &DynamicObject) -> Option<SessionReport> {
    let typed: BGPSessionState = object.clone().try_parse().ok()?;
    let status = typed.status?;
    if !matches!(status.vrf.as_deref(), None | Some("" | "default")) {
        return None;
    }
    let peer = status.peer?;
    let end = End {
        node: status.node?.into(),
        peer: peer
            .parse()
            .or_else(|_| peer.replace('-', ":").parse())
            .ok()?,
        state: status.bgp_status?,
    };
    let labels = object.metadata.labels.as_ref();
    let writer = labels.and_then(|labels| labels.get(MANAGED_BY.0));
    let polled = writer.is_none_or(|writer| writer != MANAGED_BY.1);
    Some(SessionReport { end, polled })
}

pub(crate) fn frr(object: &DynamicObject) -> Source {
    let mut source = api::decode_source(key_of(object), api::read_source(object));
    if source.object.is_err() {
        source.remains = api::remains(object);
    }
    source
}

pub(super) fn node(object: &KubeNode) -> NodeEntry {
    let info = object.status.as_ref().and_then(|s| s.node_info.as_ref());
    let annotations = object.metadata.annotations.as_ref();
    NodeEntry {
        node: api::decode_node(object),
        vteps: api::vtep::read_node(&object.metadata),
        boot: info.map(|info| info.boot_id.clone()).unwrap_or_default(),
        is_marked_silent: annotations.is_some_and(|all| all.contains_key(AGENT_SILENT)),
        unavailable: unavailable(object),
    }
}

/// The reason of the condition `NetworkUnavailable`, if it is True.
fn unavailable(node: &KubeNode) -> Option<String> {
    let mut conditions = node.status.as_ref()?.conditions.iter().flatten();
    let set = conditions.find(|condition| {
        condition.type_ == super::NETWORK_UNAVAILABLE && condition.status == "True"
    })?;
    Some(set.reason.clone().unwrap_or_default())
}

fn key_of(object: &DynamicObject) -> ObjectKey {
    ObjectKey::new(
        object.metadata.namespace.clone().unwrap_or_default(),
        object.metadata.name.clone().unwrap_or_default(),
    )
}

pub(super) fn advertisement(object: &DynamicObject) -> Advertisement {
    let typed = object.clone().try_parse::<RouteAdvertisements>();
    let status = serde_json::from_value::<RouteAdvertisementsStatus>(status_of(object));
    let status = status.unwrap_or_default();
    Advertisement {
        spec: match &typed {
            Ok(typed) => intent::RouteAdvertisements::try_from(typed),
            Err(err) => Err(format!("the object cannot be read: {err}")),
        },
        options: model::originated::Options::of(kube::ResourceExt::annotations(object)),
        labels: object.metadata.labels.clone().unwrap_or_default(),
        generation: object.metadata.generation.unwrap_or(0),
        status: status.status.unwrap_or_default(),
        conditions: planned_conditions(status.conditions),
    }
}

/// Read by itself: of an object whose spec cannot be read it is known what is said of that.
pub(super) fn status_of(object: &DynamicObject) -> Value {
    object.data.get("status").cloned().unwrap_or_default()
}

/// Leaves out `RoutesReady`, whose changes must not start a pass of the main loop.
pub(super) fn planned_conditions(mut conditions: Vec<Condition>) -> Vec<ExistingCondition> {
    conditions.retain(|condition| condition.type_ != routes_ready::CONDITION);
    conditions.into_iter().map(existing).collect()
}

fn existing(condition: Condition) -> ExistingCondition {
    ExistingCondition {
        status: condition.status == "True",
        kind: condition.type_,
        reason: condition.reason,
        message: condition.message,
        generation: condition.observed_generation.unwrap_or(0),
        since: condition.last_transition_time.0.to_string(),
    }
}

/// `beside`: OVN-Kubernetes builds the networks.
pub(super) fn cudn(object: &DynamicObject, beside: bool) -> UserNetwork {
    let status = serde_json::from_value::<NetworkStatus>(status_of(object)).unwrap_or_default();
    let (spec, transport) = api::read_network(object, beside);
    UserNetwork {
        generation: object.metadata.generation.unwrap_or(0),
        spec,
        transport,
        conditions: planned_conditions(status.conditions),
    }
}

pub(super) fn udn(object: &DynamicObject) -> UserNetwork {
    let status = serde_json::from_value::<NetworkStatus>(status_of(object)).unwrap_or_default();
    let spec = api::read_cudn(&api::as_cluster_network(object));
    UserNetwork {
        generation: object.metadata.generation.unwrap_or(0),
        transport: NetworkTransport::of(&spec),
        spec,
        conditions: planned_conditions(status.conditions),
    }
}

#[cfg(test)]
mod tests;
