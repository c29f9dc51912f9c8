//! Reports of nodes that are gone, which only a cluster with a garbage collector removes by itself.
//! In: the set of nodes. Out: deletes, each with the uid that was listed. Invariant: only objects of ours, and only of nodes that do not exist.
//! Not here: what the reports say.

use std::collections::{BTreeMap, BTreeSet};

use api::frr_state::{BGPSessionState, FRRNodeState, LABEL_NODE};
use api::node_routes::NodeRoutes;
use k8s_openapi::api::core::v1::Node;
use kube::Api;
use kube::api::ListParams;
use kube::core::{ObjectMeta, PartialObjectMeta};
use kube_edge::client::CALL_DEADLINE;
use kube_edge::list;
use model::{NodeName, ObjectKey};
use plan_cluster::{MANAGED_BY, World};
use reconcile::Action;
use telemetry::Chain;

use super::ClusterReconciler;
use super::writes::{Job, What};
use crate::key::Key;

impl ClusterReconciler {
    /// Deletes reports of ours about nodes that are gone; looks only when the set of nodes changed.
    pub(super) async fn leftovers(&mut self, world: &World) -> Action {
        let nodes: BTreeSet<NodeName> = world.nodes.keys().cloned().collect();
        if self.swept.as_ref() == Some(&nodes) {
            return Action::Done;
        }
        let ours = format!("{}={}", MANAGED_BY.0, MANAGED_BY.1);
        let by_name = |object: &ObjectMeta| object.name.clone();
        let by_label = |object: &ObjectMeta| object.labels.as_ref()?.get(LABEL_NODE).cloned();
        let whole = self.sweep::<NodeRoutes>(&nodes, &ours, by_name).await
            & self.sweep::<FRRNodeState>(&nodes, &ours, by_name).await
            & self.sweep::<BGPSessionState>(&nodes, &ours, by_label).await;
        if !whole {
            return Action::Requeue;
        }
        self.swept = Some(nodes);
        Action::Done
    }

    /// Deletes objects of one kind whose node is gone; false where one could not be listed or deleted.
    async fn sweep<K>(
        &mut self,
        nodes: &BTreeSet<NodeName>,
        labels: &str,
        node_of: impl Fn(&ObjectMeta) -> Option<String>,
    ) -> bool
    where
        K: kube::Resource<DynamicType = ()> + Clone + std::fmt::Debug,
    {
        // Only metadata: an FRRNodeState holds a running configuration of up to 1 MiB.
        let api: Api<PartialObjectMeta<K>> = Api::all(self.clients.client.clone());
        let params = ListParams::default().labels(labels);
        let mut unknown: BTreeMap<NodeName, Vec<Job>> = BTreeMap::new();
        let listed = list::each(&api, params, |object| {
            let metadata = object.metadata;
            let node = node_of(&metadata).map(NodeName::from);
            let node = node.filter(|node| !nodes.contains(node));
            if let (Some(node), Some(name), Some(uid)) = (node, metadata.name, metadata.uid) {
                unknown.entry(node.clone()).or_default().push(Job {
                    key: ObjectKey::new(metadata.namespace.unwrap_or_default(), name),
                    node: Some(node),
                    what: What::Delete { uid },
                });
            }
        });
        match listed.await {
            Ok(()) => {}
            // A kind that is not installed has no objects.
            Err(error) if error.is_not_found() => return true,
            Err(error) => {
                tracing::warn!(kind = %K::kind(&()), error = %Chain(&error), "cannot list the per-node status objects");
                return false;
            }
        }
        let mut jobs = Vec::new();
        for (node, deletions) in unknown {
            match self.is_gone(&node).await {
                Some(true) => jobs.extend(deletions),
                Some(false) => {}
                None => return false,
            }
        }
        let done = self.write_all::<K>(&Key::Leftovers, jobs).await;
        done.action() == Action::Done
    }

    /// Whether the API server has no such Node: the watch may be behind, and not know one that has just joined. `None` where
    /// it does not answer.
    async fn is_gone(&self, node: &NodeName) -> Option<bool> {
        let api: Api<Node> = Api::all(self.clients.client.clone());
        let asked = tokio::time::timeout(CALL_DEADLINE, api.get_metadata_opt(node.as_str())).await;
        match asked {
            Ok(Ok(found)) => Some(found.is_none()),
            Ok(Err(_)) | Err(_) => {
                tracing::warn!(%node, "cannot check whether the Node was deleted");
                None
            }
        }
    }
}
