//! Publishes the `hostPort`s of this node's pods in an annotation of the Node.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use agent_core::Context;
use agent_core::readiness::Check;
use k8s_openapi::api::core::v1::{ContainerPort, Node, Pod};
use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt};
use kube_edge::{Entry, watch};
use model::node::addresses::HOST_PORTS;
use model::{Family, ObjectKey, Prefix};
use plan_services::host_ports::{Mapping, TRUNCATED};
use plan_services::limits::MAX_HOST_PORTS;
use telemetry::{Chain, WarnOnce};
use tokio::sync::Notify;

/// The pause after each write, which makes every node plan again.
const PAUSE: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(10);

/// Keeps the annotation up to date, and never returns. A node without host ports has none.
pub async fn publish_host_ports(context: Context) {
    let wake = Arc::<Notify>::default();
    let waker = Arc::clone(&wake);
    let changed = move |_: Option<&ObjectKey>| waker.notify_one();
    let name = context.node.as_str();
    let api = Api::<Node>::all(context.kube.clone());
    let [on_node, named] =
        ["spec.nodeName", "metadata.name"].map(|field| format!("{field}={name}"));
    let pods = watch(
        Api::<Pod>::all(context.kube.clone()),
        Some(&on_node),
        mappings,
        changed.clone(),
    );
    let nodes = watch(api.clone(), Some(&named), published, changed);
    let (params, mut warned) = (PatchParams::default(), WarnOnce::default());
    let mut check = Check::new("published-host-ports", &context.readiness);
    check.record(None);
    loop {
        let node = nodes
            .get(&ObjectKey::new("", name))
            .filter(|_| pods.ready());
        let wanted = pods.with(annotation);
        if node.is_none_or(|node| node.value == wanted) {
            check.record(None);
            wake.notified().await;
            continue;
        }
        let patch =
            Patch::Merge(serde_json::json!({"metadata": {"annotations": {HOST_PORTS: wanted}}}));
        let failure =
            match tokio::time::timeout(TIMEOUT, api.patch_metadata(name, &params, &patch)).await {
                Ok(result) => result.err().map(|error| Chain(&error).to_string()),
                Err(error) => Some(error.to_string()),
            };
        let failure = failure
            .map(|cause| format!("cannot write annotation {HOST_PORTS} of Node {name}: {cause}"));
        check.record(failure.as_deref());
        if let Some(message) = failure {
            warned.warn((), message);
        } else {
            warned.clear(&());
        }
        check.during(tokio::time::sleep(PAUSE)).await;
    }
}

fn published(node: &Node) -> Option<String> {
    node.annotations().get(HOST_PORTS).cloned()
}

/// Namespaces take turns up to the limit.
fn annotation(pods: &BTreeMap<ObjectKey, Entry<Vec<Mapping>>>) -> Option<String> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    let mut turns = BTreeMap::new();
    for (key, entry) in pods {
        let count = counts.entry(key.namespace.as_str()).or_default();
        for mapping in &entry.value {
            *count += 1;
            turns.insert((*count, key), mapping);
        }
    }
    let mut words = Vec::from_iter(turns.values().take(MAX_HOST_PORTS).map(ToString::to_string));
    words.extend((turns.len() > MAX_HOST_PORTS).then(|| TRUNCATED.to_owned()));
    (!words.is_empty()).then(|| words.join(" "))
}

fn mappings(pod: &Pod) -> Vec<Mapping> {
    let (Some(spec), Some(status)) = (&pod.spec, &pod.status) else {
        return Vec::new();
    };
    if spec.host_network == Some(true)
        || matches!(status.phase.as_deref(), Some("Succeeded" | "Failed"))
    {
        return Vec::new();
    }
    let mut all = Vec::new();
    for port in spec
        .containers
        .iter()
        .flat_map(|container| container.ports.iter().flatten())
    {
        let addresses = status.pod_ips.iter().flatten();
        all.extend(addresses.filter_map(|entry| mapping(port, entry.ip.parse().ok()?)));
    }
    all
}

fn mapping(port: &ContainerPort, pod: IpAddr) -> Option<Mapping> {
    let host: IpAddr = match port.host_ip.as_deref() {
        None | Some("") => Prefix::all(Family::of(pod)).network(),
        Some(text) => text.parse().ok()?,
    };
    Mapping::new(
        port.protocol.as_deref().unwrap_or("TCP"),
        SocketAddr::new(host, port.host_port?.try_into().ok()?),
        SocketAddr::new(pod, port.container_port.try_into().ok()?),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_ip_limits_the_family_and_host_network_pods_have_no_mappings() {
        let mut pod: Pod = serde_json::from_value(serde_json::json!({
            "spec": {"containers": [{"name": "a", "ports": [
                {"containerPort": 1},
                {"containerPort": 2, "hostPort": 20},
                {"containerPort": 3, "hostPort": 30, "hostIP": "192.0.2.1", "protocol": "UDP"}]}]},
            "status": {"podIPs": [{"ip": "10.0.0.3"}, {"ip": "fd00::3"}]},
        }))
        .unwrap();
        assert_eq!(
            Vec::from_iter(mappings(&pod).iter().map(ToString::to_string)),
            [
                "TCP/0.0.0.0:20=10.0.0.3:2",
                "TCP/[::]:20=[fd00::3]:2",
                "UDP/192.0.2.1:30=10.0.0.3:3"
            ]
        );
        pod.spec.as_mut().unwrap().host_network = Some(true);
        assert!(mappings(&pod).is_empty());
    }
}
