//! Reads an EgressIP for noverlay's own assignment, and encodes the result.

use std::net::IpAddr;

use kube::ResourceExt;
use model::NetworkName;
use model::egress::{Assignment, Request, Slot};
use serde::Serialize;
use serde_json::{Value, json};

use crate::egress_ip::EgressIP;
use crate::selector;

/// The annotation with the slots, as `ADDRESS/NETWORK=SLOT,...`. It marks the objects that noverlay assigns.
pub const SLOTS: &str = "noverlay.io/egress-slots";
/// The annotation with the problem. The kind has no conditions.
pub const PROBLEM: &str = "noverlay.io/egress-problem";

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

fn slot(text: &str) -> Option<((IpAddr, NetworkName), Slot)> {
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
    let slots = slots
        .iter()
        .map(|((address, network), slot)| format!("{address}/{network}={}", slot.number()));
    let items = assignment
        .nodes
        .iter()
        .map(|(address, node)| json!({"node": node.as_str(), "egressIP": address}));
    json!({
        "metadata": {"annotations": {SLOTS: Vec::from_iter(slots).join(","), PROBLEM: assignment.problem}},
        "status": {"items": Vec::from_iter(items)},
    })
}

#[cfg(test)]
mod tests {
    use super::*;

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
