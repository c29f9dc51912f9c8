//! The API server: the labels of namespaces, and the annotation and condition that publish a pod's addresses.

use std::collections::BTreeMap;
use std::time::Duration;

use agent_core::attached;
use cni_protocol::{Code, Failure};
use k8s_openapi::api::core::v1::{Namespace, Pod, PodSpec};
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, ResourceExt};
use kube_edge::Cache;
use model::{NodeName, ObjectKey};
use serde_json::{Value, json};
use telemetry::Chain;
use tokio::sync::Semaphore;

use crate::layout::PRIMARY_LABEL;
use crate::port::{PodId, Port};

const ANNOTATION: &str = "k8s.ovn.org/pod-networks";
/// On a mirror pod: the UID of its static pod.
const MIRROR: &str = "kubernetes.io/config.mirror";
const TIMEOUT: Duration = Duration::from_secs(10);
/// Each concurrent patch needs a connection of its own, and a TLS handshake costs the API server more than waiting does.
const CONCURRENT_PATCHES: usize = 16;

pub(crate) struct ApiServer {
    client: Client,
    node: NodeName,
    /// Whether each namespace has [`PRIMARY_LABEL`].
    namespaces: Cache<bool>,
    patches: Semaphore,
}

/// What is published about a pod.
pub(crate) struct Publication<'a> {
    /// The port on the pod's primary network.
    pub(crate) primary: &'a Port,
    pub(crate) annotation: String,
}

impl ApiServer {
    pub(crate) fn new(client: Client, node: NodeName) -> Self {
        let namespaces = kube_edge::watch(Api::all(client.clone()), None, has_label, |_| {});
        Self {
            client,
            node,
            namespaces,
            patches: Semaphore::new(CONCURRENT_PATCHES),
        }
    }

    /// Whether a namespace requires a primary user-defined network.
    pub(crate) async fn is_labelled(&self, namespace: &str) -> Result<bool, Failure> {
        if let Some(entry) = self.namespaces.get(&ObjectKey::new("", namespace)) {
            return Ok(entry.value);
        }
        // The watch may not have delivered a new namespace yet.
        let api: Api<Namespace> = Api::all(self.client.clone());
        let found = call(
            format!("read namespace {namespace}"),
            api.get_opt(namespace),
        )
        .await?;
        Ok(found.as_ref().is_some_and(has_label))
    }

    /// The UID of a pod, for a runtime that does not pass it.
    pub(crate) async fn uid(&self, key: &ObjectKey) -> Result<String, Failure> {
        let pod = self.get(key).await?.ok_or_else(|| gone(key))?;
        let of_static_pod = pod.annotations().get(MIRROR).cloned();
        of_static_pod.or(pod.metadata.uid).ok_or_else(|| gone(key))
    }

    /// The object of a pod, or `None` for a static pod that has no mirror pod yet. Fails if the pod no longer exists.
    pub(crate) async fn find(&self, id: &PodId) -> Result<Option<Pod>, Failure> {
        let uid = Some(&id.uid);
        let is_it = |p: &Pod| p.metadata.uid.as_ref() == uid || p.annotations().get(MIRROR) == uid;
        match self.get(&id.key).await? {
            Some(pod) if is_it(&pod) => Ok(Some(pod)),
            _ if is_static(id) => Ok(None),
            None => Err(gone(&id.key)),
            Some(_) => {
                let PodId { key, uid } = id;
                let message = format!("pod {key} was recreated, and no longer has the UID {uid}");
                Err(Failure::new(Code::REFUSED, message))
            }
        }
    }

    /// Writes the annotation and the condition, and returns the Pod.
    pub(crate) async fn publish(&self, publication: &Publication<'_>) -> Result<Pod, Failure> {
        let (port, id) = (publication.primary, &publication.primary.pod);
        let ips: Vec<_> = port.ips().collect();
        // The API server rejects a patch with another UID.
        let patch = |uid: &str| {
            json!({
                "metadata": {"uid": uid, "annotations": {ANNOTATION: publication.annotation}},
                "status": {"conditions": [attached::condition(&port.network, &ips)]},
            })
        };
        if !is_static(id)
            && let Ok(pod) = self.patch(&id.key, patch(&id.uid)).await?
        {
            return Ok(pod);
        }
        let Some(pod) = self.find(id).await? else {
            return Ok(self.placeholder(publication));
        };
        let patch = patch(&pod.uid().unwrap_or_default());
        self.patch(&id.key, patch).await?
    }

    /// Removes the annotation and the condition, unless they describe other addresses by now.
    pub(crate) async fn withdraw(&self, publication: &Publication<'_>) -> Result<(), Failure> {
        let port = publication.primary;
        let mut result = Ok(());
        // The kubelet may update the status between the read and the patch.
        for _ in 0..3 {
            let pod = self.get(&port.pod.key).await?;
            let is_ours =
                |p: &Pod| p.annotations().get(ANNOTATION) == Some(&publication.annotation);
            let Some(pod) = pod.filter(is_ours) else {
                return Ok(());
            };
            let patch = json!({
                "metadata": {"resourceVersion": pod.resource_version(), "annotations": {ANNOTATION: null}},
                "status": {"conditions": [{"type": attached::TYPE, "$patch": "delete"}]},
            });
            result = self.patch(&port.pod.key, patch).await?.map(drop);
            if result.is_ok() {
                break;
            }
        }
        result
    }

    /// Stands in for a mirror pod that does not exist yet. The static pod's labels are unknown until then.
    fn placeholder(&self, publication: &Publication<'_>) -> Pod {
        let (mut pod, key) = (Pod::default(), &publication.primary.pod.key);
        pod.metadata.namespace = Some(key.namespace.clone());
        pod.metadata.name = Some(key.name.clone());
        let annotation = (ANNOTATION.to_owned(), publication.annotation.clone());
        pod.metadata.annotations = Some(BTreeMap::from([annotation]));
        pod.spec = Some(PodSpec {
            node_name: Some(self.node.to_string()),
            ..PodSpec::default()
        });
        pod
    }

    fn pods(&self, key: &ObjectKey) -> Api<Pod> {
        Api::namespaced(self.client.clone(), &key.namespace)
    }

    async fn get(&self, key: &ObjectKey) -> Result<Option<Pod>, Failure> {
        call(format!("read pod {key}"), self.pods(key).get_opt(&key.name)).await
    }

    /// Patches the status subresource. The inner error says that the Pod does not exist or a precondition failed.
    async fn patch(&self, key: &ObjectKey, patch: Value) -> Result<Result<Pod, Failure>, Failure> {
        let action = format!("annotate pod {key}");
        let parameters = PatchParams {
            field_manager: Some("noverlay-node-agent".to_owned()),
            ..PatchParams::default()
        };
        let (api, patch) = (self.pods(key), Patch::Strategic(patch));
        let request = async {
            let _permit = self.patches.acquire().await;
            match api.patch_status(&key.name, &parameters, &patch).await {
                Err(kube::Error::Api(status)) if [404, 409, 422].contains(&status.code) => {
                    Ok(Err(failed(&action, &status.message)))
                }
                other => other.map(Ok),
            }
        };
        call(action.clone(), request).await
    }
}

/// The kubelet derives a static pod's UID from a hash. The API server's UIDs are UUIDs.
fn is_static(id: &PodId) -> bool {
    !id.uid.contains('-')
}

fn has_label(namespace: &Namespace) -> bool {
    namespace.labels().contains_key(PRIMARY_LABEL)
}

fn gone(key: &ObjectKey) -> Failure {
    Failure::new(Code::REFUSED, format!("pod {key} does not exist"))
}

fn failed(action: &str, cause: &dyn std::fmt::Display) -> Failure {
    Failure::try_again(format!("cannot {action}: {cause}"))
}

pub(crate) async fn call<T>(
    action: String,
    call: impl Future<Output = kube::Result<T>>,
) -> Result<T, Failure> {
    match tokio::time::timeout(TIMEOUT, call).await {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(kube::Error::Api(status))) => Err(failed(&action, &status.message)),
        Ok(Err(error)) => Err(failed(&action, &Chain(&error))),
        Err(_) => {
            let cause = format!("the API server did not answer within {TIMEOUT:?}");
            Err(failed(&action, &cause))
        }
    }
}
