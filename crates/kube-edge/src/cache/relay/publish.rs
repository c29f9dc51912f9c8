//! Writes the relay's ConfigMap.
//!
//! A failed write is not repeated: the agents see the gap, and get the changes from the API server.

use std::time::Duration;

use api::heartbeat::NAMESPACE;
use futures::StreamExt;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::jiff::Timestamp;
use kube::api::{Api, Patch, PatchParams};
use serde_json::json;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::section::{KEY, NAME, Recorder, Section, nodes};
use crate::client::CALL_DEADLINE;

/// The longest time between two sections.
pub(super) const HEARTBEAT: Duration = Duration::from_secs(2);
/// A change waits this long for others.
const GATHER: Duration = Duration::from_millis(100);
/// Well below the API server's limit for an object.
const FULL: usize = 128 << 10;

/// Relays the changes of Nodes until the future is dropped. Only one process should run it.
pub async fn publish(client: &kube::Client) {
    let maps = Api::namespaced(client.clone(), NAMESPACE);
    let (mut events, mut recorder) = (nodes(client).events(), Recorder::default());
    let mut is_failing = false;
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
        let written = timeout(CALL_DEADLINE, write(&maps, &section)).await;
        match written.unwrap_or_else(|elapsed| Err(kube::Error::Service(elapsed.into()))) {
            Ok(()) => is_failing = false,
            Err(error) if !std::mem::replace(&mut is_failing, true) => {
                tracing::warn!(%error, "cannot write ConfigMap {NAME}; until that succeeds, every node-agent watches all Nodes");
            }
            Err(_) => {}
        }
    }
}

async fn write(maps: &Api<ConfigMap>, section: &Section) -> kube::Result<()> {
    let text = serde_json::to_string(section).map_err(kube::Error::SerdeError)?;
    // Without the time, an unchanged section would cause no event.
    let map = json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": NAME},
        "data": {KEY: text, "time": Timestamp::now().to_string()},
    });
    let options = PatchParams::apply("noverlay").force();
    maps.patch(NAME, &options, &Patch::Apply(map))
        .await
        .map(drop)
}
