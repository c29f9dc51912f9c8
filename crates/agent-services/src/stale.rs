//! Flushes the conntrack entries of UDP clients that sent to a VIP before it had a backend.
//!
//! Such an entry has no DNAT, and never expires while the client keeps sending. ovn-controller itself flushes the entries of
//! removed backends (`options:ct_flush`).

use std::collections::BTreeSet;
use std::path::PathBuf;

use agent_core::conntrack::{self, Filter, Tuple};
use ovn::in_force::{self, Configured};
use ovsdb::Client;
use plan_services::Frontend;
use telemetry::Chain;
use tokio::sync::mpsc;

/// Receives VIPs once their transaction, which must increment `nb_cfg`, is committed.
pub(crate) type NewVips = mpsc::UnboundedSender<BTreeSet<Frontend>>;

/// Also returns the task that flushes. `socket` is the management socket of a bridge.
pub(crate) fn flusher(north: Client, socket: PathBuf) -> (NewVips, impl Future<Output = ()>) {
    let (sender, mut queue) = mpsc::unbounded_channel::<BTreeSet<Frontend>>();
    let task = async move {
        while let Some(mut vips) = queue.recv().await {
            while let Ok(mut more) = queue.try_recv() {
                vips.append(&mut more);
            }
            // Before the flows are installed, the next packet would recreate the entry.
            wait_for_flows(&north).await;
            let filters: Vec<Filter> = vips.iter().map(filter).collect();
            if let Err(error) = conntrack::flush(&socket, &filters).await {
                tracing::warn!(
                    "UDP clients of new Services may not reach them: {}",
                    Chain(&error)
                );
            }
        }
    };
    (sender, task)
}

async fn wait_for_flows(north: &Client) {
    let read = || -> Option<Configured> { north.with_replica(in_force::configured)?.ok()? };
    let mut status = north.watch();
    let target = read().map_or(0, |counters| counters.written);
    // A recreated database counts from zero again.
    while read().is_some_and(|now| now.in_force < target.min(now.written)) {
        if status.changed().await.is_err() {
            return;
        }
    }
}

fn filter(vip: &Frontend) -> Filter {
    Filter {
        protocol: Some(vip.protocol as u8),
        original: Tuple {
            destination: Some(vip.ip),
            destination_port: Some(vip.port),
            ..Tuple::default()
        },
        reply: Tuple::default(),
    }
}
