//! Decodes the few fields of a Pod that policies use.
//!
//! Invariant: addresses come only from the pod's status. Anyone who can edit a pod can change its annotations, and could
//! thereby add any address to the peers of a policy.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;

pub use crate::compat::pod::*;
use agent_core::attached;
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::{ContainerPort, Pod, PodCondition, PodIP};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use kube::ResourceExt;
use model::{NetworkName, ObjectKey};
use plan_policy::{Labels, NamedPort};
use serde::{Deserialize, Deserializer};

const MAX_NAMED_PORTS: usize = 1024;

/// `None` if the pod uses the host's network or has completed. After an error, policies treat the pod as unknown.
pub(crate) type Decoded = Result<Option<Arc<plan_policy::Pod>>, Box<Unusable>>;

/// A pod that is unreadable or exceeds a size limit.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[error("{problem}")]
pub(crate) struct Unusable {
    problem: String,
    /// The pod with unknown labels, so that Deny rules still match its addresses.
    rest: Option<Arc<plan_policy::Pod>>,
}

impl From<&str> for Box<Unusable> {
    fn from(problem: &str) -> Self {
        Self::new(Unusable {
            problem: problem.to_owned(),
            rest: None,
        })
    }
}

/// What the planner gets.
pub(crate) fn planned(decoded: Decoded) -> Option<Arc<plan_policy::Pod>> {
    decoded.unwrap_or_else(|unusable| unusable.rest)
}

/// A Pod without the fields that policies do not use. Skipping them saves most of the time and memory of a list.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct SlimPod {
    #[serde(deserialize_with = "slim_metadata")]
    metadata: ObjectMeta,
    #[serde(default)]
    spec: Spec,
    #[serde(default)]
    status: Status,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    host_network: bool,
    containers: Option<Vec<Container>>,
    init_containers: Vec<Container>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Container {
    ports: Vec<ContainerPort>,
    restart_policy: Option<String>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct Status {
    phase: String,
    conditions: Vec<PodCondition>,
    #[serde(rename = "podIPs")]
    pod_ips: Vec<PodIP>,
}

fn slim_metadata<'de, D: Deserializer<'de>>(deserializer: D) -> Result<ObjectMeta, D::Error> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Metadata {
        name: Option<String>,
        namespace: Option<String>,
        uid: Option<String>,
        resource_version: Option<String>,
        creation_timestamp: Option<Time>,
        labels: Option<BTreeMap<String, String>>,
    }
    let metadata = Metadata::deserialize(deserializer)?;
    Ok(ObjectMeta {
        name: metadata.name,
        namespace: metadata.namespace,
        uid: metadata.uid,
        resource_version: metadata.resource_version,
        creation_timestamp: metadata.creation_timestamp,
        labels: metadata.labels,
        ..ObjectMeta::default()
    })
}

impl k8s_openapi::Resource for SlimPod {
    const API_VERSION: &'static str = "v1";
    const GROUP: &'static str = "";
    const KIND: &'static str = "Pod";
    const VERSION: &'static str = "v1";
    const URL_PATH_SEGMENT: &'static str = "pods";
    type Scope = NamespaceResourceScope;
}

impl k8s_openapi::Metadata for SlimPod {
    type Ty = ObjectMeta;

    fn metadata(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn metadata_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}

/// Decodes a pod that the CNI server passes. A static pod has no UID, and no known labels, until its mirror pod exists.
pub(crate) fn admitted(pod: &Pod) -> Option<Arc<plan_policy::Pod>> {
    pod.metadata.uid.as_ref()?;
    for_planner(pod)
}

/// Decodes a complete Pod. `None` if it uses the host's network or has completed. A pod that exceeds a size limit has unknown labels.
#[must_use]
pub fn for_planner(pod: &Pod) -> Option<Arc<plan_policy::Pod>> {
    let pod = serde_json::from_slice(&serde_json::to_vec(pod).ok()?).ok()?;
    planned(decode(&pod, None))
}

/// A decoder for a watch. Replicas follow each other in a list, and then share the memory for their labels.
pub(crate) fn decoder() -> impl Fn(&SlimPod) -> Decoded + Send {
    let previous = Cell::new(None::<Arc<plan_policy::Pod>>);
    move |pod| {
        let decoded = decode(pod, previous.take().as_deref())?;
        previous.set(decoded.clone());
        Ok(decoded)
    }
}

fn shared<T: Clone + PartialEq>(value: T, previous: Option<&T>) -> T {
    previous
        .filter(|previous| **previous == value)
        .cloned()
        .unwrap_or(value)
}

pub(crate) fn decode(pod: &SlimPod, previous: Option<&plan_policy::Pod>) -> Decoded {
    if pod.spec.host_network || matches!(pod.status.phase.as_str(), "Succeeded" | "Failed") {
        return Ok(None);
    }
    let (labels, ports, problem) = match labels_and_ports(pod) {
        Ok((labels, ports)) => (labels, ports, None),
        Err(problem) => (Labels::unknown(), Box::default(), Some(problem)),
    };
    let attached = attached::find(&pod.status.conditions);
    let recorded = attached.and_then(attached::parse);
    let (network, addresses) = recorded.unwrap_or_else(|| {
        let addresses = pod
            .status
            .pod_ips
            .iter()
            .filter_map(|ip| ip.ip.parse().ok());
        (NetworkName::default_network(), addresses.collect())
    });
    let attached_at = attached.and_then(|condition| condition.last_transition_time.as_ref());
    let attached_at = attached_at.or(pod.metadata.creation_timestamp.as_ref());
    let decoded = Some(Arc::new(plan_policy::Pod {
        key: ObjectKey::new(pod.namespace().unwrap_or_default(), pod.name_any()),
        labels: shared(labels, previous.map(|pod| &pod.labels)),
        network: shared(network, previous.map(|pod| &pod.network)),
        addresses,
        attached_at: attached_at.map_or(0, |time| time.0.as_second()),
        ports,
    }));
    match problem {
        None => Ok(decoded),
        Some(problem) => Err(Box::new(Unusable {
            problem,
            rest: decoded,
        })),
    }
}

fn labels_and_ports(pod: &SlimPod) -> Result<(Labels, Box<[NamedPort]>), String> {
    let ports = named_ports(&pod.spec);
    if ports.len() > MAX_NAMED_PORTS {
        let count = ports.len();
        return Err(format!(
            "spec.containers: {count} named ports exceed the limit of {MAX_NAMED_PORTS}"
        ));
    }
    Ok((super::labels(pod.labels())?, ports))
}

/// The named ports of the containers and sidecars.
fn named_ports(spec: &Spec) -> Box<[NamedPort]> {
    let sidecars = (spec.init_containers.iter())
        .filter(|container| container.restart_policy.as_deref() == Some("Always"));
    let containers = spec.containers.iter().flatten().chain(sidecars);
    let named = containers.flat_map(|c| &c.ports).filter_map(|port| {
        Some(NamedPort {
            name: port.name.as_deref()?.into(),
            protocol: super::protocol(port.protocol.as_deref()).ok()?,
            number: u16::try_from(port.container_port).ok()?,
        })
    });
    named.collect()
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use serde_json::{Value, json};

    use super::*;

    fn pod(spec: &Value, status: &Value) -> Option<Arc<plan_policy::Pod>> {
        let forged = json!({"default": {"ip_addresses": ["192.0.2.1/24"]}}).to_string();
        let metadata = json!({"name": "p", "namespace": "n", "uid": "u", "annotations": {"k8s.ovn.org/pod-networks": forged}});
        let object = json!({"metadata": metadata, "spec": spec, "status": status});
        admitted(&serde_json::from_value(object).unwrap())
    }

    #[test]
    fn the_annotation_adds_no_address() {
        assert!(pod(&json!({}), &json!({})).unwrap().addresses.is_empty());
    }

    #[test]
    fn the_condition_takes_precedence_over_pod_ips() {
        let addresses: [IpAddr; 2] = ["10.1.0.5".parse().unwrap(), "fd00::5".parse().unwrap()];
        let mut status = json!({"podIPs": [{"ip": "10.244.0.5"}]});
        let reported = pod(&json!({}), &status).unwrap();
        assert!(reported.network.is_default());
        assert_eq!(*reported.addresses, [IpAddr::from([10, 244, 0, 5])]);

        status["conditions"] = json!([attached::condition(&"red".into(), &addresses)]);
        let attached = pod(&json!({}), &status).unwrap();
        assert_eq!(attached.network.as_str(), "red");
        assert_eq!(*attached.addresses, addresses);
        assert!(attached.attached_at > 0);
    }

    #[test]
    fn host_network_and_completed_pods_are_ignored() {
        assert_eq!(pod(&json!({"hostNetwork": true}), &json!({})), None);
        for phase in ["Succeeded", "Failed"] {
            assert_eq!(pod(&json!({}), &json!({"phase": phase})), None);
        }
    }

    #[test]
    fn sidecars_have_named_ports_and_other_init_containers_do_not() {
        let port = |name: &str| json!([{"name": name, "containerPort": 80}, {"containerPort": 81}]);
        let spec = json!({
            "containers": [{"name": "a", "ports": port("main")}],
            "initContainers": [
                {"name": "b", "ports": port("init")},
                {"name": "c", "ports": port("sidecar"), "restartPolicy": "Always"},
            ],
        });
        let pod = pod(&spec, &json!({})).unwrap();
        let names: Vec<&str> = pod.ports.iter().map(|port| &*port.name).collect();
        assert_eq!(names, ["main", "sidecar"]);
    }

    #[test]
    fn a_watch_bookmark_or_an_unknown_field_is_no_error() {
        let object = json!({"metadata": {"resourceVersion": "7", "creationTimestamp": null}, "spec": {"containers": null, "new": 1}});
        let pod: SlimPod = serde_json::from_value(object).unwrap();
        assert_eq!(pod.resource_version().as_deref(), Some("7"));
    }
}
