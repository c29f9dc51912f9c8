//! The cluster's settings as a Node's annotations give them.
//! In: the annotations. Out: [`Parameters`]. Invariant: a value that is missing or malformed is unknown.
//! Not here: whether the node is trusted (`plan_cluster::discovery`).

use std::collections::BTreeMap;
use std::str::FromStr;

use model::discovery::{Parameters, per_family};
use model::gateway::GatewayMode;
use model::node::annotation;
use serde_json::Value;

/// A longer list is unknown, which bounds the work that one node can cause.
const MOST_SUBNETS: usize = 64;
/// The kernel's limit for an interface name.
const LONGEST_NAME: usize = 15;

/// Reads OVN-Kubernetes' own annotations, and what the node-agent has published of its Northbound database.
pub(crate) fn parameters(annotations: &BTreeMap<String, String>) -> Parameters {
    let json = |key: &str| -> Value {
        let parsed = annotations.get(key).map(|text| serde_json::from_str(text));
        parsed.and_then(Result::ok).unwrap_or_default()
    };
    let gateway = json(annotation::L3_GATEWAY);
    let masquerade = json(annotation::MASQUERADE_SUBNET);
    let masquerade = ["ipv4", "ipv6"].map(|key| parsed(masquerade.get(key)?));
    let masquerade: Vec<_> = masquerade.into_iter().flatten().collect();
    let published = json(annotation::DISCOVERED);
    let joins = list(&published, "joinSubnets").unwrap_or_default();
    let mtu = published.get("mtu").and_then(Value::as_u64);
    let mtu = mtu.filter(|mtu| (576..=65_535).contains(mtu));
    Parameters {
        cluster_subnets: list(&published, "clusterSubnets").unwrap_or_default(),
        mtu: mtu.and_then(|mtu| u32::try_from(mtu).ok()),
        mode: match gateway.pointer("/default/mode").and_then(Value::as_str) {
            Some("shared") => Some(GatewayMode::Shared),
            Some("local") => Some(GatewayMode::Local),
            _ => None,
        },
        join_subnets: per_family(&joins, &[]),
        masquerade_subnets: per_family(&masquerade, &[]),
    }
}

/// The external bridge that OVN-Kubernetes uses on a node. `None` if the annotation lacks it, or the name is no plain interface name.
#[must_use]
pub fn gateway_bridge(node: &str, annotations: &BTreeMap<String, String>) -> Option<String> {
    let gateway: Value = serde_json::from_str(annotations.get(annotation::L3_GATEWAY)?).ok()?;
    let text = |key| gateway.get("default")?.get(key)?.as_str();
    // Older versions write only `interface-id`, which is BRIDGE_NODE.
    let of_interface = || text("interface-id")?.strip_suffix(node)?.strip_suffix('_');
    let name = text("bridge-id").or_else(of_interface)?;
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    let is_valid = (1..=LONGEST_NAME).contains(&name.len()) && name.chars().all(is_plain);
    is_valid.then(|| name.to_owned())
}

fn parsed<T: FromStr>(value: &Value) -> Option<T> {
    value.as_str()?.parse().ok()
}

fn list<T: FromStr>(object: &Value, key: &str) -> Option<Vec<T>> {
    let items = object.get(key)?.as_array();
    let items = items.filter(|items| items.len() <= MOST_SUBNETS)?;
    items.iter().map(parsed).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_bridge_comes_from_either_field_and_must_be_a_plain_name() {
        for (gateway, expected) in [
            (
                json!({"bridge-id": "breth0", "interface-id": "br-ex_n1"}),
                Some("breth0"),
            ),
            (json!({"interface-id": "br_a.5_n1"}), Some("br_a.5")),
            (json!({"interface-id": "br-ex_n2"}), None),
            (json!({"bridge-id": "br\" accept"}), None),
            (json!({"bridge-id": "a-name-of-16-chr"}), None),
            (json!({"bridge-id": ""}), None),
            (json!({"mode": ""}), None),
        ] {
            let text = json!({"default": gateway}).to_string();
            let annotations = [(annotation::L3_GATEWAY.to_owned(), text)].into();
            let found = gateway_bridge("n1", &annotations);
            assert_eq!(found.as_deref(), expected, "{gateway}");
        }
    }
}
