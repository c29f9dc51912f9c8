//! Writes the relay's Lease.
//!
//! A failed write is not repeated: the agents see the gap, and get the changes from the API server.

use std::time::Duration;

use api::heartbeat::NAMESPACE;
use futures::StreamExt;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ManagedFieldsEntry, MicroTime};
use k8s_openapi::jiff::Timestamp;
use kube::api::PostParams;
use kube::{Api, ResourceExt};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::section::{ANNOTATION, LEASE, Recorder, Section, nodes};
use crate::client::CALL_DEADLINE;

/// The longest time between two sections.
pub(super) const HEARTBEAT: Duration = Duration::from_secs(2);
/// A change waits this long for others.
const GATHER: Duration = Duration::from_millis(100);
/// Half of the API server's limit for annotations.
const FULL: usize = 128 << 10;

/// Relays the changes of Nodes until the future is dropped. Only one process should run it.
pub async fn publish(client: &kube::Client) {
    let leases = Api::namespaced(client.clone(), NAMESPACE);
    let (mut events, mut recorder) = (nodes(client).events(), Recorder::default());
    let (mut stored, mut is_failing) = (None, false);
    loop {
        let mut due = Instant::now() + HEARTBEAT;
        while recorder.bytes() < FULL && Instant::now() < due {
            match timeout_at(due, events.next()).await {
                Ok(Some(Ok(event))) => recorder.record(event),
                Ok(_) => {
                    recorder.interrupt();
                    sleep(HEARTBEAT).await;
                }
                Err(_) => break,
            }
            if recorder.bytes() > 0 {
                due = due.min(Instant::now() + GATHER);
            }
        }
        let Some(section) = recorder.cut() else {
            continue;
        };
        let written = timeout(CALL_DEADLINE, write(&leases, stored.take(), &section)).await;
        match written.unwrap_or_else(|elapsed| Err(kube::Error::Service(elapsed.into()))) {
            Ok(lease) => (stored, is_failing) = (Some(lease), false),
            Err(error) if !std::mem::replace(&mut is_failing, true) => {
                tracing::warn!(%error, "cannot write Lease {LEASE}; until that succeeds, every node-agent watches all Nodes");
            }
            Err(_) => {}
        }
    }
}

async fn write(
    leases: &Api<Lease>,
    stored: Option<Lease>,
    section: &Section,
) -> kube::Result<Lease> {
    let mut lease = match stored {
        Some(lease) => lease,
        None => leases.get_opt(LEASE).await?.unwrap_or_default(),
    };
    let text = serde_json::to_string(section).map_err(kube::Error::SerdeError)?;
    lease.metadata.name = Some(LEASE.to_owned());
    lease.annotations_mut().insert(ANNOTATION.to_owned(), text);
    // One empty entry turns field tracking off, which would add half to each heartbeat.
    lease.metadata.managed_fields = Some(vec![ManagedFieldsEntry::default()]);
    lease.spec.get_or_insert_default().renew_time = Some(MicroTime(Timestamp::now()));
    // An update creates a missing Lease.
    leases.replace(LEASE, &PostParams::default(), &lease).await
}
