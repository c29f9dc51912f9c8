//! Flushes the conntrack entries of UDP clients that sent to a VIP before it had a backend.
//!
//! Such an entry has no DNAT, and never expires while the client keeps sending. ovn-controller itself flushes the entries of
//! removed backends (`options:ct_flush`), and `note_flush` then makes the connection cache forget them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use agent_core::conntrack::{self, Filter, Tuple};
use agent_core::sequence;
use ovsdb::Client;
use plan_services::Frontend;
use telemetry::Chain;
use tokio::sync::mpsc;
use tokio::time::Instant;

/// Cached datapath flows outlive the OpenFlow rules until Open vSwitch revalidates them, and can recreate an entry. It sizes its
/// cache so that this takes less than two seconds.
const REVALIDATION: Duration = Duration::from_secs(2);

/// Receives VIPs once their transaction is committed. An empty set stands for other changes of UDP rows.
pub(crate) type NewVips = mpsc::UnboundedSender<BTreeSet<Frontend>>;

/// Also returns the task that flushes. `socket` is the management socket of a bridge.
pub(crate) fn flusher(north: Client, socket: PathBuf) -> (NewVips, impl Future<Output = ()>) {
    let (sender, mut queue) = mpsc::unbounded_channel::<BTreeSet<Frontend>>();
    let task = async move {
        let (repeat, mut repeats) = mpsc::unbounded_channel::<(Instant, Vec<Filter>)>();
        let socket = &socket;
        let first = async move {
            while let Some(mut vips) = queue.recv().await {
                while let Ok(mut more) = queue.try_recv() {
                    vips.append(&mut more);
                }
                // Before the flows are installed, the next packet would recreate the entry.
                sequence::confirm(&north).await;
                netlink::conntrack::note_flush();
                if vips.is_empty() {
                    continue;
                }
                flush(socket, &Vec::from_iter(vips.iter().map(filter))).await;
                let filters = vips.iter().map(untranslated).collect();
                drop(repeat.send((Instant::now() + REVALIDATION, filters)));
            }
        };
        let second = async {
            while let Some((due, filters)) = repeats.recv().await {
                tokio::time::sleep_until(due).await;
                flush(socket, &filters).await;
            }
        };
        tokio::join!(first, second);
    };
    (sender, task)
}

async fn flush(socket: &Path, filters: &[Filter]) {
    if let Err(error) = conntrack::flush(socket, filters).await {
        tracing::warn!(
            "UDP clients of new Services may not reach them: {}",
            Chain(&error)
        );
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

/// Spares the entries that have chosen a backend.
fn untranslated(vip: &Frontend) -> Filter {
    Filter {
        reply: Tuple {
            source: Some(vip.ip),
            source_port: Some(vip.port),
            ..Tuple::default()
        },
        ..filter(vip)
    }
}
