//! Adopt mode: writes the Node label and annotation that follow from the node-agents' reports.
//! In: the Nodes and the silent node-agents. Out: patches of Nodes.
//! Invariant: one pass writes to few Nodes, the most urgent first. Not here: which changes are due (`plan_cluster::node_marks`).

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::Node;
use kube_edge::{Cache, Only, Writer};
use model::{NodeName, ObjectKey};
use plan_cluster::node_marks::{Change, Member, Planner};
use serde_json::json;
use telemetry::{Chain, WarnOnce};
use tokio::time::Instant;

use crate::caches::NodeEntry;

/// Every write reaches all watchers of Nodes. Passes are a second apart.
const WRITES_PER_PASS: usize = 10;

pub(super) struct Marks {
    planner: Planner,
    start: Instant,
    warned: WarnOnce<NodeName>,
}

impl Marks {
    pub(super) fn new() -> Self {
        Self {
            planner: Planner::default(),
            start: Instant::now(),
            warned: WarnOnce::default(),
        }
    }

    /// Returns whether another pass must follow.
    pub(super) async fn pass(
        &mut self,
        nodes: &Cache<NodeEntry>,
        silent: &BTreeSet<NodeName>,
        writer: &Writer,
    ) -> bool {
        let changes = nodes.with(|all| {
            let members = all.values().map(|entry| member(&entry.value, silent));
            let members: Vec<Member<'_>> = members.collect();
            let renewal = api::heartbeat::interval(members.len());
            self.planner.plan(&members, self.start.elapsed(), renewal)
        });
        self.warned
            .retain(|node| changes.iter().any(|change| change.node == *node));
        for change in changes.iter().take(WRITES_PER_PASS) {
            self.write(change, writer).await;
        }
        !changes.is_empty() || self.planner.is_waiting()
    }

    async fn write(&mut self, change: &Change, writer: &Writer) {
        let (node, (map, key, value)) = (&change.node, change.entry());
        let object = ObjectKey::new("", node.as_str());
        let body = json!({"metadata": {map: {key: value}}});
        match (writer.merge::<Node>("patch", &object, Only::default(), body)).await {
            Ok(()) => tracing::info!(%node, key, value, "updated the Node's {map}"),
            Err(error) if error.is_not_leading() => {}
            Err(error) => {
                let text = format!("cannot update {key} of Node {node}: {}", Chain(&error));
                self.warned.warn(node.clone(), text);
            }
        }
    }
}

fn member<'a>(entry: &'a NodeEntry, silent: &BTreeSet<NodeName>) -> Member<'a> {
    let mut member = Member::new(&entry.node, &entry.boot);
    member.is_silent = silent.contains(&entry.node.name);
    member.is_marked_silent = entry.is_marked_silent;
    member
}
