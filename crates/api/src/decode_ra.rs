//! RouteAdvertisements into `model::intent`.
//! In: one object. Out: the plain value, or a sentence that names the field.
//! Invariant: what the schema refuses is refused here too, for schemas older than ours.
//! Not here: which networks and nodes are meant (`plan-cluster`).

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use model::intent as m;
use serde::Serialize;
use serde_json::Value;

use crate::route_advertisements::{
    Advertisement, NetworkSelectionType, NetworkSelector, RouteAdvertisements,
};
use crate::selector;

impl TryFrom<&RouteAdvertisements> for m::RouteAdvertisements {
    type Error = String;

    fn try_from(object: &RouteAdvertisements) -> Result<Self, Self::Error> {
        let spec = &object.spec;
        let decode =
            |field: &str, s| selector::decode(s).map_err(|err| format!("spec.{field}: {err}"));
        let node_selector = decode("nodeSelector", &spec.node_selector)?;
        let pod_network = spec.advertisements.contains(&Advertisement::PodNetwork);
        if pod_network && !node_selector.is_empty() {
            return Err(
                "node selector has to select all nodes if pod network is advertised".to_owned(),
            );
        }
        let target_vrf = target_vrf_of(spec.target_vrf.as_deref());
        Ok(Self {
            name: object.metadata.name.clone().unwrap_or_default(),
            generation: object.metadata.generation.unwrap_or(0),
            created: crate::decode_network::seconds(object.metadata.creation_timestamp.as_ref()),
            target_vrf,
            networks: spec
                .network_selectors
                .iter()
                .map(network)
                .collect::<Result<_, _>>()?,
            node_selector,
            frr_selector: decode("frrConfigurationSelector", &spec.frr_configuration_selector)?,
            pod_network,
            egress_ip: spec.advertisements.contains(&Advertisement::EgressIp),
        })
    }
}

fn target_vrf_of(text: Option<&str>) -> m::TargetVrf {
    match text {
        None | Some("" | "default") => m::TargetVrf::Default,
        Some("auto") => m::TargetVrf::Auto,
        Some(name) => m::TargetVrf::Named(name.to_owned()),
    }
}

fn network(item: &NetworkSelector) -> Result<m::NetworkSelector, String> {
    match item.network_selection_type {
        NetworkSelectionType::DefaultNetwork => Ok(m::NetworkSelector::DefaultNetwork),
        NetworkSelectionType::ClusterUserDefinedNetworks
        | NetworkSelectionType::ClusterUserDefinedNetwork => {
            let inner = item.cluster_user_defined_network_selector.as_ref();
            let inner = inner
                .ok_or("spec.networkSelectors: clusterUserDefinedNetworkSelector is missing")?;
            selector::decode(&inner.network_selector)
                .map(m::NetworkSelector::ClusterUserDefinedNetworks)
                .map_err(|err| format!("spec.networkSelectors: {err}"))
        }
        other @ (NetworkSelectionType::PrimaryUserDefinedNetworks
        | NetworkSelectionType::SecondaryUserDefinedNetworks
        | NetworkSelectionType::NetworkAttachmentDefinitions) => Err(format!(
            "unsupported network selection type {other:?}; allowed: DefaultNetwork, ClusterUserDefinedNetworks"
        )),
    }
}

/// What a RouteAdvertisements of any writer says of pods, a `DynamicObject` or JSON; also where the rest of it cannot be read.
#[must_use]
pub fn read_pod_advertisement(object: &impl Serialize) -> m::PodAdvertisement {
    let object = serde_json::to_value(object).unwrap_or_default();
    let kinds = object.pointer("/spec/advertisements");
    let mut kinds = kinds.and_then(Value::as_array).into_iter().flatten();
    let generation = object
        .pointer("/metadata/generation")
        .and_then(Value::as_i64);
    let conditions = object.pointer("/status/conditions");
    let mut conditions = conditions.and_then(Value::as_array).into_iter().flatten();
    let is_judgement = |condition: &&Value| {
        let of = condition.get("observedGeneration").and_then(Value::as_i64);
        condition.get("type").and_then(Value::as_str) == Some("Accepted")
            && (of.is_none() || of == generation)
    };
    let judged = conditions.find(is_judgement);
    let status = judged.and_then(|condition| condition.get("status"));
    let target_vrf = object.pointer("/spec/targetVRF").and_then(Value::as_str);
    m::PodAdvertisement {
        target_vrf: target_vrf_of(target_vrf),
        pod_network: kinds.any(|kind| kind.as_str() == Some("PodNetwork")),
        accepted: match status.and_then(Value::as_str) {
            Some("True") => Some(true),
            Some("False") => Some(false),
            None | Some(_) => None,
        },
    }
}

/// A RouteAdvertisements with annotation `noverlay.io/outbound-snat`; `None` without it, and where the object is not of this kind's form.
/// One with a wrong selector is not accepted, and selects all that it may have selected before: a mistake ends no advertisement.
/// Where that may be other networks than were meant it counts as `enabled`, which needs no route from anybody.
#[must_use]
pub fn read_overlay_advertisement(object: &impl Serialize) -> Option<m::OverlayAdvertisement> {
    let typed: RouteAdvertisements = serde_json::to_value(object)
        .and_then(serde_json::from_value)
        .ok()?;
    let value = typed.metadata.annotations.as_ref()?.get(m::OUTBOUND_SNAT)?;
    let strict = m::RouteAdvertisements::try_from(&typed);
    let accepted = strict.is_ok() && read_pod_advertisement(object).accepted == Some(true);
    let decoded = strict.or_else(|_| without_mistakes(&typed)).ok()?;
    let mut selectors = typed.spec.network_selectors.iter();
    let is_widened = selectors.any(|item| network(item).is_err());
    Some(m::OverlayAdvertisement {
        accepted,
        outbound_snat: match value.to_ascii_lowercase().as_str() {
            "enabled" => Ok(true),
            "disabled" => Ok(is_widened),
            _ => Err(format!(
                "RouteAdvertisements {}: annotation {} = \"{value:.40}\"; allowed: enabled, disabled",
                decoded.name,
                m::OUTBOUND_SNAT
            )),
        },
        object: decoded,
    })
}

/// The object without its selectors of nodes and sources, without expressions that cannot be read, and without kinds of networks that are not supported.
fn without_mistakes(object: &RouteAdvertisements) -> Result<m::RouteAdvertisements, String> {
    let mut object = object.clone();
    let spec = &mut object.spec;
    spec.node_selector = LabelSelector::default();
    spec.frr_configuration_selector = LabelSelector::default();
    spec.network_selectors.retain_mut(|item| {
        let inner = item.cluster_user_defined_network_selector.as_mut();
        let expressions = inner.and_then(|inner| inner.network_selector.match_expressions.as_mut());
        if let Some(expressions) = expressions {
            expressions.retain(|expression| {
                let alone = LabelSelector {
                    match_expressions: Some(vec![expression.clone()]),
                    match_labels: None,
                };
                selector::decode(&alone).is_ok()
            });
        }
        network(item).is_ok()
    });
    m::RouteAdvertisements::try_from(&object)
}

#[cfg(test)]
mod tests {
    use model::intent::{PodAdvertisement, TargetVrf};
    use serde_json::json;

    use super::{read_overlay_advertisement, read_pod_advertisement};

    #[test]
    fn an_annotated_object_with_a_wrong_selector_is_not_accepted_and_goes_on_selecting() {
        let read = |operator: &str| {
            let selector = json!({"matchLabels": {"a": "b"}, "matchExpressions": [{"key": "a", "operator": operator, "values": ["b"]}]});
            let object = json!({
                "metadata": {"name": "pods", "annotations": {"noverlay.io/outbound-snat": "disabled"}},
                "spec": {"advertisements": ["PodNetwork"], "nodeSelector": {}, "frrConfigurationSelector": selector,
                    "networkSelectors": [{"networkSelectionType": "DefaultNetwork"},
                        {"networkSelectionType": "ClusterUserDefinedNetworks", "clusterUserDefinedNetworkSelector": {"networkSelector": selector}}]},
                "status": {"conditions": [{"type": "Accepted", "status": "True", "reason": "Accepted", "message": "",
                    "lastTransitionTime": "2026-01-01T00:00:00Z"}]}});
            read_overlay_advertisement(&object).unwrap()
        };
        let labels = [("a".to_owned(), "b".to_owned())].into();
        for (operator, accepted) in [("In", true), ("in", false)] {
            let read = read(operator);
            assert_eq!(
                (read.accepted, read.outbound_snat),
                (accepted, Ok(!accepted))
            );
            assert!(
                !read.object.selects(Some(&[].into())),
                "the rest of the selector holds"
            );
            assert!(read.object.selects(None) && read.object.selects(Some(&labels)));
        }
    }

    #[test]
    fn what_is_said_of_pods_is_known_where_the_rest_cannot_be_read() {
        let of = |kinds: &[&str], vrf: &str, status: &str, observed: i64| {
            read_pod_advertisement(&json!({
                "metadata": {"name": "pods", "generation": 3},
                "spec": {"advertisements": kinds, "targetVRF": vrf, "nodeSelector": 7},
                "status": {"conditions": [{"type": "Complete", "status": "True", "observedGeneration": 3},
                    {"type": "Accepted", "status": status, "observedGeneration": observed}]}}))
        };
        let wanted = |target_vrf, pod_network, accepted| PodAdvertisement {
            target_vrf,
            pod_network,
            accepted,
        };
        let pods = ["EgressIP", "PodNetwork"];
        assert_eq!(
            of(&pods, "auto", "True", 3),
            wanted(TargetVrf::Auto, true, Some(true))
        );
        assert_eq!(
            of(&pods[..1], "", "False", 3),
            wanted(TargetVrf::Default, false, Some(false))
        );
        let red = TargetVrf::Named("red".to_owned());
        assert_eq!(of(&pods, "red", "True", 2), wanted(red, true, None));
        assert_eq!(
            of(&pods, "default", "Unknown", 3),
            wanted(TargetVrf::Default, true, None)
        );
        assert_eq!(
            read_pod_advertisement(&json!({})),
            wanted(TargetVrf::Default, false, None)
        );
    }
}
