//! The API objects of the soak test's workload.

use std::net::IpAddr;

use anyhow::Result;
use serde_json::{Value, json};

use crate::faults::soak::traffic::{CHANGING, OPEN, TRUSTED};
use crate::services;
use crate::state::Lab;

pub(super) const NAMESPACE: &str = "soak";
pub(super) const LABEL: &str = "trusted";
/// The offset of the first cluster IP in the Service range.
const FIRST_SERVICE: u32 = 200;

pub(super) fn namespace() -> Value {
    json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}})
}

fn selector(is_trusted: bool) -> Value {
    json!({"matchLabels": {(LABEL): is_trusted.to_string()}})
}

fn ports(port: u16) -> Value {
    json!([{"protocol": "UDP", "port": port}])
}

fn network_policy(name: &str, pods: &Value, rules: &[(Value, u16)]) -> Value {
    let ingress: Vec<Value> = rules
        .iter()
        .map(|(from, port)| json!({"from": [{"podSelector": from}], "ports": ports(*port)}))
        .collect();
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
        "metadata": {"namespace": NAMESPACE, "name": name},
        "spec": {"podSelector": pods, "ingress": ingress},
    })
}

pub(super) fn fixed_policy() -> Value {
    network_policy(
        "fixed",
        &json!({}),
        &[(json!({}), OPEN), (selector(true), TRUSTED)],
    )
}

pub(super) fn policy(slot: u8, clients: bool, servers: bool) -> Value {
    network_policy(
        &format!("changing-{slot}"),
        &selector(servers),
        &[(selector(clients), CHANGING)],
    )
}

pub(super) fn cluster_ips(lab: &Lab, slot: u8) -> Result<Vec<IpAddr>> {
    let families = lab.values.families().into_iter();
    families
        .map(|family| services::address(lab, FIRST_SERVICE + u32::from(slot), family))
        .collect()
}

/// A Service and its EndpointSlices.
pub(super) fn service(lab: &Lab, slot: u8, endpoints: &[IpAddr]) -> Result<Vec<Value>> {
    let (name, ips) = (format!("service-{slot}"), cluster_ips(lab, slot)?);
    let mut all = vec![json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": {"namespace": NAMESPACE, "name": name},
        "spec": {
            "type": "NodePort", "ports": ports(OPEN),
            "ipFamilyPolicy": "PreferDualStack", "clusterIP": ips.first(), "clusterIPs": ips,
        },
    })];
    for ip in ips {
        let version = if ip.is_ipv4() { 4 } else { 6 };
        let endpoints = endpoints
            .iter()
            .filter(|endpoint| endpoint.is_ipv4() == ip.is_ipv4());
        let endpoints: Vec<Value> = endpoints.map(|ip| json!({"addresses": [ip]})).collect();
        all.push(json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
            "metadata": {
                "namespace": NAMESPACE, "name": format!("{name}-v{version}"),
                "labels": {"kubernetes.io/service-name": name},
            },
            "addressType": format!("IPv{version}"), "ports": ports(OPEN), "endpoints": endpoints,
        }));
    }
    Ok(all)
}
