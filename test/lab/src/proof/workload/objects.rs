//! The Kubernetes objects of the check `workload`.
//!
//! In: a number of replicas, or a lab. Out: the objects to create, and the pods that are ready.

use std::net::IpAddr;

use anyhow::Result;
use serde_json::{Value, json};

use crate::apiserver::get;
use crate::kubelets::toolbox;
use crate::objects::items;
use crate::state::Lab;

pub(super) const NAMESPACE: &str = "demo";
/// The pod that the policy allows.
pub(super) const CLIENT: &str = "client";
/// The pod that the policy omits.
pub(super) const STRANGER: &str = "stranger";
/// The servers' port. `/hostname` returns the pod's name.
pub(super) const PORT: u16 = 8080;

/// A pod that is ready.
#[derive(Debug, Clone)]
pub(super) struct Placed {
    pub(super) name: String,
    pub(super) node: String,
    pub(super) addresses: Vec<IpAddr>,
}

fn metadata(name: &str) -> Value {
    json!({"namespace": NAMESPACE, "name": name, "labels": {"app": name}})
}

/// The Deployment `web` with one pod per node, its Service, and two clients.
pub(super) fn workload(replicas: usize) -> Vec<Value> {
    let labels = json!({"app": "web"});
    let mut server = toolbox(None, &format!("httpd -f -v -p {PORT} -h /etc"));
    if let Some(spec) = server.as_object_mut() {
        let apart = json!([{"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": labels}}]);
        let affinity =
            json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": apart}});
        spec.insert("affinity".to_owned(), affinity);
    }
    let client = |name: &str| json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata(name), "spec": toolbox(None, "sleep inf")});
    vec![
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}}),
        json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata("default")}),
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata("web"), "spec": {
            "replicas": replicas, "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": server},
        }}),
        json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata("web"), "spec": {
            "selector": labels, "ipFamilyPolicy": "PreferDualStack", "ports": [{"port": 80, "targetPort": PORT}],
        }}),
        client(CLIENT),
        client(STRANGER),
    ]
}

/// A policy that lets only the client reach the servers.
pub(super) fn policy() -> Value {
    json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": metadata("web"), "spec": {
        "podSelector": {"matchLabels": {"app": "web"}},
        "ingress": [{"from": [{"podSelector": {"matchLabels": {"app": CLIENT}}}], "ports": [{"port": PORT}]}],
    }})
}

/// The pods of the namespace that are ready and are not being deleted.
pub(super) fn ready(lab: &Lab) -> Result<Vec<Placed>> {
    let list = get(lab, &format!("/api/v1/namespaces/{NAMESPACE}/pods"))?;
    let placed = |pod: &Value| {
        let is_ready = pod.pointer("/status/containerStatuses/0/ready")? == true;
        let stays = pod.pointer("/metadata/deletionTimestamp").is_none();
        let addresses = pod.pointer("/status/podIPs")?.as_array()?.iter();
        let addresses = addresses.filter_map(|entry| entry.get("ip")?.as_str()?.parse().ok());
        (is_ready && stays).then_some(Placed {
            name: pod.pointer("/metadata/name")?.as_str()?.to_owned(),
            node: pod.pointer("/spec/nodeName")?.as_str()?.to_owned(),
            addresses: addresses.collect(),
        })
    };
    Ok(items(&list).iter().filter_map(placed).collect())
}
