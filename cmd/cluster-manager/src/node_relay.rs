//! Relays the changes of Nodes to the node-agents while this replica leads a large cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use kube_edge::cache::relay;
use kube_edge::{Cache, Leadership};

use crate::caches::NodeEntry;

/// In a smaller cluster, the kubelets update Nodes less often than the relay would send heartbeats.
const FEWEST_NODES: usize = 150;
const CHECK: Duration = Duration::from_secs(1);

pub(crate) async fn run(client: kube::Client, nodes: Cache<NodeEntry>, leadership: Leadership) {
    let is_needed = || leadership.may_write() && nodes.with(BTreeMap::len) >= FEWEST_NODES;
    loop {
        until(is_needed).await;
        tokio::select! {
            () = relay::publish(&client) => {}
            () = until(|| !is_needed()) => {}
        }
    }
}

async fn until(condition: impl Fn() -> bool) {
    while !condition() {
        tokio::time::sleep(CHECK).await;
    }
}
