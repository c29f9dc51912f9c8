//! The fields of each kind that commands use. All other fields are dropped before decoding, and never enter a bundle.
//! In: an object as JSON text. Out: JSON text with the allowed fields.
//! Invariant: a field that is not listed here is left out.
//! Not here: secrets inside allowed fields (`bundle::redact`).

use std::collections::BTreeMap;

use serde_json::value::RawValue;

use super::{Kind, Row};

/// The allowed fields of an object, or of each object in a list.
pub(super) struct Fields {
    /// Names, separated by spaces, of fields that are kept entirely. A name that ends in `/` is a prefix.
    whole: &'static str,
    /// Fields of which only a part is kept.
    partial: &'static [(&'static str, Fields)],
}

const fn only(whole: &'static str) -> Fields {
    Fields {
        whole,
        partial: &[],
    }
}

macro_rules! fields {
    ($whole:expr $(, $name:literal: $part:expr)* $(,)?) => {
        Fields { whole: $whole, partial: const { &[$(($name, $part)),*] } }
    };
}

const METADATA: Fields = fields!(
    "name namespace uid generation creationTimestamp deletionTimestamp labels finalizers ownerReferences",
    "annotations": only("k8s.ovn.org/ noverlay.io/"),
);
const CONDITIONS: Fields = only("type status reason message lastTransitionTime lastHeartbeatTime");

pub(super) const NODE: Fields = fields!("",
    "metadata": METADATA,
    "spec": only("unschedulable taints podCIDR podCIDRs"),
    "status": fields!("addresses",
        "conditions": CONDITIONS,
        "nodeInfo": only("kernelVersion osImage kubeletVersion operatingSystem architecture"),
    ),
);

/// For kinds whose schema has only selectors, addresses, numbers and conditions.
pub(super) const CUSTOM: Fields = fields!("spec status", "metadata": METADATA);

pub(super) const FRR_NODE_STATE: Fields = fields!("",
    "metadata": fields!("name labels creationTimestamp", "annotations": only("noverlay.io/")),
    "status": only("lastConversionResult lastReloadResult"),
);

pub(super) const SESSION: Fields = fields!("",
    "metadata": fields!("name namespace creationTimestamp", "annotations": only("noverlay.io/")),
    "status": only("bgpStatus bfdStatus node peer vrf"),
);

const NEIGHBOR: Fields = only(
    "asn dynamicASN localASN sourceaddress address interface port password passwordSecret holdTime keepaliveTime \
     connectTime ebgpMultiHop bfdProfile enableGracefulRestart toAdvertise toReceive disableMP \
     dualStackAddressFamily addressFamilies",
);

pub(super) const FRR_CONFIGURATION: Fields = fields!("",
    "metadata": METADATA,
    "spec": fields!("nodeSelector",
        "raw": only("priority rawConfig"),
        "bgp": fields!("bfdProfiles",
            // `evpn` has no schema, and only its presence matters.
            "routers": fields!("asn id vrf prefixes imports", "neighbors": NEIGHBOR, "evpn": only("")),
        ),
    ),
);

pub(super) const ATTACHMENT: Fields = fields!("", "metadata": METADATA, "spec": only("config"));

pub(super) const NAMESPACE: Fields = fields!("", "metadata": METADATA);

pub(super) const DAEMON_POD: Fields = fields!("",
    "metadata": only("name namespace labels creationTimestamp deletionTimestamp"),
    "spec": fields!("nodeName hostNetwork", "containers": only("name image")),
    "status": fields!("phase podIP podIPs startTime",
        "conditions": CONDITIONS,
        "containerStatuses": fields!("name ready restartCount",
            "state": fields!("running", "waiting": only("reason"), "terminated": only("reason exitCode message")),
            "lastState": fields!("", "terminated": only("reason exitCode message")),
        ),
    ),
);

const CONTAINER: Fields = fields!("restartPolicy", "ports": only("name containerPort protocol"));

pub(super) const POD: Fields = fields!("",
    "metadata": fields!("name namespace labels creationTimestamp deletionTimestamp",
        "annotations": only("k8s.ovn.org/pod-networks"),
    ),
    "spec": fields!("nodeName hostNetwork", "containers": CONTAINER, "initContainers": CONTAINER),
    "status": fields!("phase podIP podIPs", "conditions": only("type message lastTransitionTime")),
);

pub(super) const NETWORK_POLICY: Fields = fields!("spec", "metadata": only("name namespace"));

const SERVICE_METADATA: Fields = fields!("name namespace creationTimestamp",
    "labels": only("kubernetes.io/service-name service.kubernetes.io/"),
);

pub(super) const SERVICE: Fields = fields!("",
    "metadata": SERVICE_METADATA,
    "spec": only("type selector ports clusterIP clusterIPs externalIPs externalName internalTrafficPolicy \
        externalTrafficPolicy loadBalancerSourceRanges"),
    "status": fields!("", "loadBalancer": fields!("", "ingress": only("ip ipMode"))),
);

pub(super) const ENDPOINT_SLICE: Fields = fields!("addressType ports",
    "metadata": SERVICE_METADATA,
    "endpoints": fields!("addresses conditions nodeName", "targetRef": only("kind name")),
);

pub(super) const LEASE: Fields = fields!("spec",
    "metadata": fields!("name namespace labels creationTimestamp",
        "managedFields": fields!("manager time", "fieldsV1": fields!("", "f:spec": only("f:renewTime"))),
    ),
);

pub(super) const OPERATOR_NETWORK: Fields = fields!("",
    "metadata": METADATA,
    "spec": fields!("additionalRoutingCapabilities",
        "defaultNetwork": fields!("type",
            "ovnKubernetesConfig": fields!("routeAdvertisements transport noOverlayConfig bgpManagedConfig",
                "ipsecConfig": only("mode"),
                "gatewayConfig": only("routingViaHost ipForwarding"),
            ),
        ),
    ),
);

pub(super) const OPERATOR_SETTINGS: Fields =
    fields!("", "metadata": only("name namespace"), "data": only("operator.toml"));

/// For kinds of which only conclusions are kept (`configuration`, `environment`).
pub(super) const IDENTITY: Fields = fields!("", "metadata": only("name namespace"));

/// The allowed fields of an object, with its `apiVersion` and `kind`.
pub(crate) fn reduce(kind: Kind, object: &RawValue) -> serde_json::Result<String> {
    let Row { version, name, .. } = kind.row();
    let mut out = format!(r#"{{"apiVersion":"{version}","kind":"{name}""#);
    let kept = members(kind.row().fields, object, &mut out)?;
    // The CRDs allow an object without a spec, but the Rust types do not.
    if version != "v1" && kind != Kind::EndpointSlice && !kept.iter().any(|name| name == "spec") {
        out.push_str(r#","spec":{}"#);
    }
    out.push('}');
    Ok(out)
}

/// Appends the allowed members of an object to an open object, and returns their names.
fn members(
    fields: &Fields,
    object: &RawValue,
    out: &mut String,
) -> serde_json::Result<Vec<String>> {
    let all: BTreeMap<String, &RawValue> = serde_json::from_str(object.get())?;
    let mut kept = Vec::new();
    for (name, value) in all {
        let matches = |allowed: &str| {
            name == allowed || (allowed.ends_with('/') && name.starts_with(allowed))
        };
        let part = fields.partial.iter().find(|(known, _)| *known == name);
        let is_allowed = part.is_some() || fields.whole.split_ascii_whitespace().any(matches);
        if !is_allowed || value.get() == "null" {
            continue;
        }
        separate(out);
        out.push_str(&serde_json::to_string(&name)?);
        out.push(':');
        match part {
            Some((_, part)) if value.get().starts_with('[') => list(part, value, out)?,
            Some((_, part)) => one(part, value, out)?,
            None => out.push_str(value.get()),
        }
        kept.push(name);
    }
    Ok(kept)
}

fn list(fields: &Fields, list: &RawValue, out: &mut String) -> serde_json::Result<()> {
    out.push('[');
    for item in serde_json::from_str::<Vec<&RawValue>>(list.get())? {
        separate(out);
        one(fields, item, out)?;
    }
    out.push(']');
    Ok(())
}

fn one(fields: &Fields, object: &RawValue, out: &mut String) -> serde_json::Result<()> {
    if !object.get().starts_with('{') {
        // The object stays malformed, without the unexpected value.
        out.push_str("false");
        return Ok(());
    }
    out.push('{');
    members(fields, object, out)?;
    out.push('}');
    Ok(())
}

fn separate(out: &mut String) {
    if !out.ends_with(['{', '[']) {
        out.push(',');
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use kube::CustomResourceExt;
    use serde_json::{Value, json};

    use super::*;

    fn reduced(kind: Kind, object: &Value) -> Value {
        let raw = serde_json::value::to_raw_value(object).unwrap();
        serde_json::from_str(&reduce(kind, &raw).unwrap()).unwrap()
    }

    #[test]
    fn only_listed_fields_remain() {
        let node = json!({
            "metadata": {"name": "n1", "managedFields": [{}], "labels": null,
                "annotations": {"k8s.ovn.org/node-id": "2", "example.com/k8s.ovn.org/": "x"}},
            "spec": "x",
            "status": {"images": [{}], "conditions": [{"type": "Ready", "new": 1}, {"status": "\""}]},
        });
        let expected = json!({
            "apiVersion": "v1", "kind": "Node",
            "metadata": {"name": "n1", "annotations": {"k8s.ovn.org/node-id": "2"}},
            "spec": false,
            "status": {"conditions": [{"type": "Ready"}, {"status": "\""}]},
        });
        assert_eq!(reduced(Kind::Node, &node), expected);
        assert_eq!(reduced(Kind::Node, &expected), expected);
    }

    #[test]
    fn a_custom_resource_without_a_spec_gets_an_empty_one() {
        let state = json!({"metadata": {"name": "n1"}, "status": {"runningConfig": "x"}});
        let state = reduced(Kind::FrrNodeState, &state);
        assert_eq!((&state["spec"], &state["status"]), (&json!({}), &json!({})));
    }

    /// The label tells frr-agent's reports from those of frr-k8s.
    #[test]
    fn an_frr_node_state_keeps_its_labels() {
        let (key, value) = plan_cluster::MANAGED_BY;
        let labels = json!({key: value});
        let state = reduced(Kind::FrrNodeState, &json!({"metadata": {"labels": labels}}));
        assert_eq!(state["metadata"]["labels"], labels);
    }

    /// Fails when the CRD gains a field, so that somebody decides whether it can hold a secret.
    #[test]
    fn the_list_covers_the_frr_configuration_schema() {
        fn compare(fields: &Fields, schema: &Value) {
            let schema = schema.get("items").unwrap_or(schema);
            let properties = schema["properties"].as_object().into_iter().flatten();
            let defined: BTreeSet<&str> = properties.map(|(name, _)| name.as_str()).collect();
            let partial = fields.partial.iter().map(|(name, _)| *name);
            let listed: BTreeSet<&str> = fields.whole.split_whitespace().chain(partial).collect();
            assert_eq!(listed, defined);
            for (name, part) in fields.partial {
                compare(part, &schema["properties"][name]);
            }
        }
        let crd = serde_json::to_value(api::frr_configuration::FRRConfiguration::crd()).unwrap();
        let schema = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        compare(
            &FRR_CONFIGURATION.partial[1].1,
            &schema["properties"]["spec"],
        );
    }
}
