//! DEL and GC.

use std::collections::BTreeSet;
use std::net::IpAddr;

use agent_core::conntrack::{self, Filter, FlushError, Tuple};
use cni_protocol::{Failure, Reply, Sandbox};
use telemetry::Chain;

use crate::node::Node;
use crate::port::Port;
use crate::{layout, north, switch};

const TCP: u8 = 6;
const UDP: u8 = 17;
const SCTP: u8 = 132;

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
///
/// A flush covers all zones, so it leaves out an address that another network also contains.
async fn flush(node: &Node, ports: &[Port]) -> Result<(), Failure> {
    let networks = node.networks()?;
    let ips = ports.iter().flat_map(|p| layout::unambiguous(&networks, p));
    let is_userspace = node.switch.now()?.bridge()?.is_userspace;
    let filters: Vec<Filter> = ips.flat_map(|ip| filters(ip, is_userspace)).collect();
    match conntrack::flush(&node.openflow, &filters).await {
        Ok(()) => Ok(()),
        // A retry would not help, and the address would never be freed.
        Err(error @ (FlushError::Rejected | FlushError::Slow)) => {
            tracing::warn!(%error, "conntrack entries of a detached pod may remain");
            Ok(())
        }
        Err(error) => Err(Failure::try_again(Chain(&error).to_string())),
    }
}

fn filters(ip: IpAddr, is_userspace: bool) -> impl Iterator<Item = Filter> {
    // Deleting an ICMPv6 entry of the userspace datapath aborts ovs-vswitchd 3.1.0. Those entries expire within a minute.
    let protocols: &[Option<u8>] = if is_userspace && ip.is_ipv6() {
        &[Some(TCP), Some(UDP), Some(SCTP)]
    } else {
        &[None]
    };
    let pod = Tuple {
        source: Some(ip),
        ..Tuple::default()
    };
    let directions = [(pod, Tuple::default()), (Tuple::default(), pod)];
    protocols.iter().flat_map(move |&protocol| {
        directions.map(|(original, reply)| Filter {
            protocol,
            original,
            reply,
        })
    })
}
