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

fn parsed<T: FromStr>(value: &Value) -> Option<T> {
    value.as_str()?.parse().ok()
}

fn list<T: FromStr>(object: &Value, key: &str) -> Option<Vec<T>> {
    let items = object.get(key)?.as_array();
    let items = items.filter(|items| items.len() <= MOST_SUBNETS)?;
    items.iter().map(parsed).collect()
}
