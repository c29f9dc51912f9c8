//! Whether frr-k8s writes FRR on this node, too: two writers of one FRR would undo each other for ever.
//! In: the node's FRRNodeState, read once at the start and watched from then on. Out: yes or no.
//! Invariant: only frr-k8s counts; whoever annotates or edits the object does not.
//! Not here: what follows (`lib`, `configuration`, `report`, `sessions`).

use std::time::Duration;

use anyhow::bail;
use api::frr_state::FRRNodeState;
use kube_edge::Cache;
use model::{NodeName, ObjectKey};

use crate::caches::State;
use crate::node_state::{FRR_K8S, is_of_frr_k8s};

/// What is to be done about it.
pub(crate) fn words(node: &str) -> String {
    format!(
        "FRRNodeState {node} is written by {FRR_K8S:?}: frr-k8s manages FRR on this node; remove either frr-agent or frr-k8s from the node (after removing frr-k8s, delete its FRRNodeState)"
    )
}

/// An API server that does not answer is no reason to stay away: the node's last good configuration has to be looked after.
///
/// # Errors
/// When frr-k8s manages FRR on the node.
pub(crate) async fn refuse(client: &kube::Client, node: &str) -> anyhow::Result<()> {
    let api: kube::Api<FRRNodeState> = kube::Api::all(client.clone());
    let asked = tokio::time::timeout(Duration::from_secs(5), api.get_opt(node)).await;
    if let Ok(Ok(Some(state))) = asked
        && is_of_frr_k8s(&state.metadata)
    {
        bail!(words(node));
    }
    Ok(())
}

/// The same question while the agent runs; cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Beside {
    node: NodeName,
    state: Cache<State>,
}

impl Beside {
    pub(crate) fn new(node: NodeName, state: Cache<State>) -> Self {
        Self { node, state }
    }

    /// False as long as it is not known.
    pub(crate) fn frr_k8s(&self) -> bool {
        let key = ObjectKey::new("", self.node.as_str());
        self.state
            .with(|map| map.get(&key).is_some_and(|e| e.value.of_frr_k8s))
    }
}
