//! Reads an EgressIP for noverlay's own assignment, and encodes the result.

use std::net::IpAddr;

use kube::ResourceExt;
use model::egress::{Assignment, Faults, Request, Slot};
use model::{Cause, NetworkName};
use serde::Serialize;
use serde_json::{Value, json};

use crate::egress_ip::EgressIP;
use crate::selector;

/// The annotation with the slots, as `ADDRESS/NETWORK=SLOT,...`. It marks the objects that noverlay assigns.
pub const SLOTS: &str = "noverlay.io/egress-slots";
/// The annotation with the problem. The kind has no conditions.
pub const PROBLEM: &str = "noverlay.io/egress-problem";
/// The annotation with the faults of assigned addresses, as JSON: `{"ADDRESS": {"reason": ..., "message": ...}}`.
pub const FAULTS: &str = "noverlay.io/egress-faults";
/// The annotation that leaves an object's status to another controller, with any value.
pub const EXTERNAL: &str = "noverlay.io/external-assignment";

/// Decodes an object for a cluster in which noverlay attaches the pods.
///
/// A status from elsewhere, as in an object that was exported from another cluster, does not make it another controller's.
#[must_use]
pub fn read_as_owner(object: &impl Serialize) -> Request {
    let Ok(object) = serde_json::to_value(object).and_then(serde_json::from_value::<EgressIP>)
    else {
        return Request::default();
    };
    let mut request = decode(&object);
    if request.is_external() && !object.annotations().contains_key(EXTERNAL) {
        request.assignment.slots.get_or_insert_default();
    }
    request
}

/// Decodes the annotation [`FAULTS`].
#[must_use]
pub fn faults(object: &impl ResourceExt) -> Faults {
    let text = object.annotations().get(FAULTS);
    let all = text.and_then(|text| serde_json::from_str::<serde_json::Map<_, _>>(text).ok());
    let fault = |(address, fault): (String, Value)| {
        let field = |name| fault.get(name)?.as_str();
        Some((
            address.parse().ok()?,
            (Cause::named(field("reason")?), field("message")?.to_owned()),
        ))
    };
    all.into_iter().flatten().filter_map(fault).collect()
}

/// [`patch`], with the faults.
#[must_use]
pub fn patch_with_faults(assignment: &Assignment, faults: &Faults) -> Value {
    let entries = faults.iter().map(|(address, (cause, message))| {
        (
            address.to_string(),
            json!({"reason": cause.name(), "message": message}),
        )
    });
    let text = (!faults.is_empty()).then(|| Value::from_iter(entries).to_string());
    let mut patch = patch(assignment);
    if let Some(Value::Object(annotations)) = patch.pointer_mut("/metadata/annotations") {
        annotations.insert(FAULTS.to_owned(), json!(text));
    }
    patch
}

/// The merge patch that removes noverlay's assignment.
#[must_use]
pub fn release() -> Value {
    json!({"metadata": {"annotations": {SLOTS: null, PROBLEM: null, FAULTS: null}}, "status": null})
}

/// Decodes an object. With an invalid `podSelector`, it selects all pods of its namespaces and has no address.
#[must_use]
pub fn read(object: &impl Serialize) -> Request {
    match serde_json::to_value(object).and_then(serde_json::from_value) {
        Ok(object) => decode(&object),
        Err(_) => Request::default(),
    }
}

fn decode(object: &EgressIP) -> Request {
    let (spec, annotations) = (&object.spec, object.annotations());
    let items = object.status.iter().flat_map(|status| &status.items);
    let nodes =
        items.filter_map(|item| Some((item.egress_ip.parse().ok()?, item.node.as_str().into())));
    let mut request = Request {
        created: object
            .creation_timestamp()
            .map_or(0, |time| time.0.as_second()),
        assignment: Assignment {
            nodes: nodes.collect(),
            slots: annotations
                .get(SLOTS)
                .map(|text| text.split(',').filter_map(slot).collect()),
            problem: annotations.get(PROBLEM).cloned(),
        },
        ..Request::default()
    };
    for (index, text) in spec.egress_ips.iter().enumerate() {
        match text.parse().ok().filter(is_routable) {
            Some(address) => drop(request.addresses.insert(address)),
            None => request.errors.push(format!(
                "spec.egressIPs[{index}]: {text:?} is invalid; allowed: a routable unicast address without a prefix length"
            )),
        }
    }
    if spec.egress_ips.is_empty() {
        request
            .errors
            .push("spec.egressIPs is empty; allowed: one address or more".to_owned());
    }
    match selector::decode(&spec.namespace_selector) {
        Ok(selector) => request.namespaces = Some(selector),
        Err(error) => request
            .errors
            .push(format!("spec.namespaceSelector: {error}")),
    }
    match spec.pod_selector.as_ref().map(selector::decode).transpose() {
        Ok(selector) => request.pods = selector.unwrap_or_default(),
        Err(error) => {
            request.errors.push(format!("spec.podSelector: {error}"));
            request.addresses.clear();
        }
    }
    request
}

fn is_routable(address: &IpAddr) -> bool {
    let is_local = match address {
        IpAddr::V4(ip) => ip.is_link_local() || ip.is_broadcast(),
        IpAddr::V6(ip) => ip.is_unicast_link_local() || ip.to_ipv4_mapped().is_some(),
    };
    !(is_local || address.is_loopback() || address.is_multicast() || address.is_unspecified())
}

pub(crate) fn slots_text(
    slots: &std::collections::BTreeMap<(IpAddr, NetworkName), Slot>,
) -> String {
    Vec::from_iter(
        slots
            .iter()
            .map(|((address, network), slot)| format!("{address}/{network}={}", slot.number())),
    )
    .join(",")
}

pub(crate) fn slot(text: &str) -> Option<((IpAddr, NetworkName), Slot)> {
    let (address, rest) = text.split_once('/')?;
    let (network, number) = rest.split_once('=')?;
    Some((
        (address.parse().ok()?, network.into()),
        Slot::new(number.parse().ok()?)?,
    ))
}

/// The merge patch that records an assignment. It has a status only if noverlay assigns the object.
#[must_use]
pub fn patch(assignment: &Assignment) -> Value {
    let Some(slots) = &assignment.slots else {
        return json!({"metadata": {"annotations": {PROBLEM: assignment.problem}}});
    };
    let items = assignment
        .nodes
        .iter()
        .map(|(address, node)| json!({"node": node.as_str(), "egressIP": address}));
    json!({
        "metadata": {"annotations": {SLOTS: slots_text(slots), PROBLEM: assignment.problem}},
        "status": {"items": Vec::from_iter(items)},
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_imported_status_is_taken_over_unless_the_object_opts_out() {
        let mut object: EgressIP = serde_json::from_value(json!({
            "metadata": {},
            "spec": {"egressIPs": ["192.0.2.1"], "namespaceSelector": {}},
            "status": {"items": [{"node": "elsewhere", "egressIP": "192.0.2.1"}]},
        }))
        .unwrap();
        let request = read_as_owner(&object);
        assert_eq!((request.is_external(), request.exits().count()), (false, 0));
        object
            .annotations_mut()
            .insert(EXTERNAL.into(), String::new());
        assert!(read_as_owner(&object).is_external());
    }

    #[test]
    fn an_assignment_is_read_back_and_bad_addresses_are_named() {
        let address: IpAddr = "2001:db8::1".parse().unwrap();
        let assignment = Assignment {
            nodes: [(address, "n1".into())].into(),
            slots: Some([((address, "default".into()), Slot::LAST)].into()),
            problem: Some("text".to_owned()),
        };
        let mut object = patch(&assignment);
        object["spec"] = json!({"egressIPs": ["2001:DB8:0::1", "192.0.2.1/32", "224.0.0.1"], "namespaceSelector": {}});
        let request = read(&object);
        assert_eq!(request.assignment, assignment);
        assert_eq!((request.exits().count(), request.errors.len()), (1, 2));
        assert!(request.errors[0].starts_with("spec.egressIPs[1]: \"192.0.2.1/32\""));

        object["spec"]["podSelector"] =
            json!({"matchExpressions": [{"key": "a", "operator": "Near"}]});
        assert_eq!(read(&object).exits().count(), 0);
    }
}
