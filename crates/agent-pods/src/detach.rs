//! DEL and GC.

use std::collections::BTreeSet;

use agent_core::conntrack::{self, Filter, FlushError, Tuple};
use cni_protocol::{Failure, Reply, Sandbox};
use telemetry::Chain;

use crate::node::Node;
use crate::port::Port;
use crate::{north, switch};

/// Serves a DEL. It never touches another sandbox of the same pod.
pub(crate) async fn del(node: &Node, sandbox: &Sandbox) -> Result<(), Failure> {
    let ports = node.records().await?.of(sandbox);
    let Some(port) = ports.first() else {
        return Ok(());
    };
    let _lock = node.locks.lock(&port.pod.key).await;
    let ports = node.records().await?.of(sandbox);
    remove(node, sandbox, &ports).await
}

/// Serves a GC. One failure does not stop the other removals.
pub(crate) async fn gc(node: &Node, valid: Vec<Sandbox>) -> Result<Reply, Failure> {
    let valid: BTreeSet<Sandbox> = valid.into_iter().collect();
    let records = node.records().await?;
    let stale = records.select(|port| !valid.contains(&port.sandbox));
    let removals = stale.into_iter().filter_map(|(sandbox, ports)| {
        // The runtime's list may be older than an ADD that is in progress.
        let lock = node.locks.try_lock(&ports.first()?.pod.key)?;
        Some(async move {
            let _lock = lock;
            remove(node, &sandbox, &ports).await.map(|()| sandbox)
        })
    });
    let results = futures::future::join_all(removals).await;
    let removed = results.into_iter().collect::<Result<_, _>>()?;
    Ok(Reply::Collected { removed })
}

/// Removes a sandbox's ports. The caller holds the pod's lock.
///
/// The addresses are freed last, so the next pod inherits neither a port nor a connection.
pub(crate) async fn remove(node: &Node, sandbox: &Sandbox, ports: &[Port]) -> Result<(), Failure> {
    let Some(port) = ports.first() else {
        return Ok(());
    };
    node.note_detached(&port.pod.uid);
    node.switch
        .apply(switch::Change::Remove(sandbox.clone()))
        .await?;
    flush(node, ports).await?;
    node.north
        .apply(north::Change::Remove(sandbox.clone()))
        .await?;
    tracing::info!(pod = %port.pod.key, container = sandbox.container_id, "detached the pod");
    Ok(())
}

/// Deletes the conntrack entries of connections from and to the ports' addresses, including translated ones.
async fn flush(node: &Node, ports: &[Port]) -> Result<(), Failure> {
    let filters = ports.iter().flat_map(Port::ips).flat_map(|ip| {
        let pod = Tuple {
            source: Some(ip),
            ..Tuple::default()
        };
        let any = Filter::default();
        [
            Filter {
                original: pod,
                ..any
            },
            Filter { reply: pod, ..any },
        ]
    });
    match conntrack::flush(&node.openflow, &filters.collect::<Vec<_>>()).await {
        Ok(()) => Ok(()),
        // A retry would not help, and the address would never be freed.
        Err(error @ FlushError::Rejected) => {
            tracing::warn!(%error, "keeping the conntrack entries of a detached pod");
            Ok(())
        }
        Err(error) => Err(Failure::try_again(Chain(&error).to_string())),
    }
}
