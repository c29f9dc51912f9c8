//! What the frr-agent knows of the API server: FRRConfigurations of one namespace, its own Node, and its own reports.
//! In: watches. Out: decoded objects. Invariant: an object that cannot be decoded still says which nodes it selects.
//! Not here: Secrets (`secrets`).

use api::frr_state::evidence::Evidence;
use api::frr_state::{BGPSessionState, BGPSessionStateStatus, FRRNodeState, LABEL_NODE};
use k8s_openapi::api::core::v1::Node as KubeNode;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::core::DynamicObject;
use kube_edge::cache::watch_labelled;
use kube_edge::{Cache, Entry, Installed, untyped, watch};
use model::ObjectKey;
use model::node::Node;
use reconcile::WorkQueue;
use serde_json::Value;

use crate::key::{Configuration, Report};
use crate::node_state::{MANAGED_BY, Said, is_of_frr_k8s};
use crate::sources::Sources;

/// All caches.
#[derive(Debug, Clone)]
pub(crate) struct Caches {
    pub(crate) sources: Sources,
    pub(crate) node: Cache<Node>,
    pub(crate) is_shutting_down: tokio::sync::watch::Receiver<bool>,
}

impl Caches {
    pub(crate) fn start(
        (client, installed): (&kube::Client, &Installed),
        namespace: &str,
        node: &str,
        queue: &WorkQueue<Configuration>,
    ) -> Self {
        let enqueue = || {
            let queue = queue.clone();
            move |_: Option<&ObjectKey>| queue.enqueue(Configuration)
        };
        let nodes: kube::Api<KubeNode> = kube::Api::all(client.clone());
        let (shutdown, is_shutting_down) = tokio::sync::watch::channel(false);
        let decode_node = move |node: &KubeNode| {
            shutdown.send_replace(crate::shutdown::is_reported(node));
            api::decode_node(node)
        };
        Self {
            is_shutting_down,
            sources: Sources::new((client, installed), namespace, queue),
            node: watch(
                nodes,
                Some(&format!("metadata.name={node}")),
                decode_node,
                enqueue(),
            ),
        }
    }

    /// The Node, if it exists. `None` until it and the objects for its labels have been listed.
    pub(crate) fn listed_node(&self, name: &str) -> Option<Option<Entry<Node>>> {
        let own = self
            .node
            .ready()
            .then(|| self.node.get(&ObjectKey::new("", name)))?;
        let is_listed = |own: &Entry<Node>| self.sources.for_node(&own.value.labels).ready();
        own.as_ref().is_none_or(is_listed).then_some(own)
    }
}

/// FRRNodeState as it stands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct State {
    /// It bears our label.
    pub(crate) ours: bool,
    /// frr-k8s has written it.
    pub(crate) of_frr_k8s: bool,
    pub(crate) report: Said,
}

/// Watches the node's FRRNodeState.
pub(crate) fn watch_state(
    (client, installed): (&kube::Client, &Installed),
    node: &str,
    queue: WorkQueue<Report>,
) -> Cache<State> {
    installed.watch(
        untyped::<FRRNodeState>(client.clone(), None),
        Some(&format!("metadata.name={node}")),
        decode_state,
        move |_| queue.enqueue(Report),
    )
}

fn decode_state(object: &DynamicObject) -> State {
    let text = |field: &str| {
        let value = object.data.pointer(&format!("/status/{field}"));
        value.and_then(Value::as_str).map(str::to_owned)
    };
    State {
        ours: is_ours(&object.metadata),
        of_frr_k8s: is_of_frr_k8s(&object.metadata),
        report: Said {
            conversion: text("lastConversionResult").unwrap_or_default(),
            reload: text("lastReloadResult"),
            running: text("runningConfig"),
            loaded: kube::ResourceExt::annotations(object)
                .get(api::frr_state::loaded::ANNOTATION)
                .cloned(),
            bootstrap_copy: Some(
                kube::ResourceExt::annotations(object)
                    .get(api::frr_state::bootstrap::ANNOTATION)
                    .cloned()
                    .unwrap_or_default(),
            ),
            bootstrap_peers: Some(api::frr_state::peers::from_annotations(
                kube::ResourceExt::annotations(object),
            )),
        },
    }
}

fn is_ours(metadata: &ObjectMeta) -> bool {
    let labels = metadata.labels.as_ref();
    labels.and_then(|l| l.get(MANAGED_BY.0)).map(String::as_str) == Some(MANAGED_BY.1)
}

/// Watches the node's BGPSessionStates that are ours, and no others: a cluster may have a million of them.
pub(crate) fn watch_sessions(
    client: &kube::Client,
    namespace: &str,
    node: &str,
) -> Cache<SessionReport> {
    let labels = format!("{LABEL_NODE}={node},{}={}", MANAGED_BY.0, MANAGED_BY.1);
    // Whoever wants to know looks each second.
    let api = untyped::<BGPSessionState>(client.clone(), Some(namespace));
    watch_labelled(api, &labels, decode_session, |_| {})
}

/// The contents of a BGPSessionState.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SessionReport {
    pub(crate) status: BGPSessionStateStatus,
    pub(crate) evidence: Option<Evidence>,
}

fn decode_session(object: &DynamicObject) -> SessionReport {
    let status = object.data.get("status").cloned().unwrap_or_default();
    SessionReport {
        status: serde_json::from_value(status).unwrap_or_default(),
        evidence: Evidence::from_annotations(kube::ResourceExt::annotations(object)),
    }
}
