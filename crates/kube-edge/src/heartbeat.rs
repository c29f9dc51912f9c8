//! Renews an agent's heartbeat Lease.
//! In: the uid of the agent's Node, and whether its reports are written. Out: one server-side apply per interval.
//! Invariant: the Lease is not renewed while a report is unwritten, and a failure affects nothing but the Lease.
//! Not here: names and intervals (`api::heartbeat`), leader election (`lease`).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use api::heartbeat::{DAEMON_LABEL, NAMESPACE, duration_for, interval, name};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Node;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::jiff::Timestamp;
use kube::Api;
use kube::api::ListParams;
use model::ObjectKey;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::write::Writer;

/// How often an overdue renewal checks whether the reports are written.
const POLL: Duration = Duration::from_millis(250);
/// The nodes are counted again after this many renewals.
const RECOUNT: u32 = 100;
/// Kubernetes' largest supported cluster.
const MOST_NODES: usize = 5000;
/// The pause after a 403 or 404, which only an administrator can resolve.
const DENIED: Duration = Duration::from_secs(10);

/// Whether a report is written to the API server. Initially false; clones share the value.
#[derive(Debug, Clone, Default)]
pub struct Written(Arc<AtomicBool>);

impl Written {
    /// Sets the value.
    pub fn set(&self, is_written: bool) {
        self.0.store(is_written, Ordering::Relaxed);
    }

    /// The value.
    #[must_use]
    pub fn get(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// The heartbeat of one daemon on one node.
pub struct Heartbeat {
    nodes: Api<Node>,
    writer: Writer,
    daemon: &'static str,
    node: String,
    interval: Duration,
    has_counted: bool,
    is_failing: bool,
}

impl std::fmt::Debug for Heartbeat {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Heartbeat")
            .field("daemon", &self.daemon)
            .finish_non_exhaustive()
    }
}

impl Heartbeat {
    /// The heartbeat of `daemon` on `node`, written as field manager `manager`.
    #[must_use]
    pub fn new(
        client: kube::Client,
        manager: &'static str,
        daemon: &'static str,
        node: &str,
    ) -> Self {
        Self {
            nodes: Api::all(client.clone()),
            writer: Writer::new(client, manager),
            daemon,
            node: node.to_owned(),
            interval: interval(0),
            has_counted: false,
            is_failing: false,
        }
    }

    /// Renews the Lease forever. `owner` returns the Node's uid, or `None` while a report is unwritten.
    pub async fn run(mut self, owner: impl Fn() -> Option<String>) {
        let mut until_count = 0_u32;
        loop {
            let Some(uid) = owner() else {
                sleep(POLL).await;
                continue;
            };
            if until_count == 0 && self.count_nodes().await {
                until_count = RECOUNT;
            }
            until_count = until_count.saturating_sub(1);
            let started = Instant::now();
            let pause = self.renew(&uid).await;
            sleep_until(started + pause).await;
        }
    }

    /// Adapts the interval to the number of nodes, which a list of one item reveals. Returns false on failure.
    async fn count_nodes(&mut self) -> bool {
        let params = ListParams::default().limit(1);
        let listed = timeout(self.interval, self.nodes.list_metadata(&params)).await;
        let Ok(Ok(list)) = listed else {
            // Without any count, this may be a large cluster whose API server is overloaded.
            if !self.has_counted {
                self.interval = (self.interval * 2).min(interval(MOST_NODES));
            }
            return false;
        };
        let remaining = list.metadata.remaining_item_count.unwrap_or_default();
        self.interval = interval(list.items.len() + usize::try_from(remaining).unwrap_or(0));
        self.has_counted = true;
        true
    }

    /// Returns the time from the start of this attempt to the next one.
    async fn renew(&mut self, uid: &str) -> Duration {
        let key = ObjectKey::new(NAMESPACE, name(self.daemon, &self.node));
        let apply = self.writer.apply::<Lease>(&key, None, self.body(uid));
        // The timeout closes the connection, so the next attempt does not wait for TCP's retransmission backoff.
        let (error, pause) = match timeout(self.interval, apply).await {
            Ok(Ok(())) => {
                if std::mem::take(&mut self.is_failing) {
                    tracing::info!(lease = key.name, "renewed the heartbeat Lease again");
                }
                return self.interval;
            }
            Ok(Err(error)) if matches!(error.code(), Some(403 | 404)) => {
                (error.words(), self.interval.max(DENIED))
            }
            Ok(Err(error)) => (error.words(), self.interval),
            Err(_) => ("timed out".to_owned(), self.interval),
        };
        if !std::mem::replace(&mut self.is_failing, true) {
            tracing::warn!(
                lease = key.name,
                error,
                "cannot renew the heartbeat Lease, retrying; forwarding is not affected"
            );
        }
        pause
    }

    fn body(&self, uid: &str) -> Value {
        json!({
            "metadata": {
                "labels": {DAEMON_LABEL: self.daemon, "app.kubernetes.io/managed-by": "noverlay"},
                "ownerReferences": [{"apiVersion": "v1", "kind": "Node", "name": self.node, "uid": uid}],
            },
            "spec": {
                "holderIdentity": self.node,
                "leaseDurationSeconds": duration_for(self.interval).as_secs(),
                "renewTime": MicroTime(Timestamp::now()),
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use http::{Method, Request, Response};
    use kube::client::Body;
    use tokio::sync::mpsc;

    use super::*;

    struct Fixture {
        written: Written,
        /// The second at which each Lease arrived.
        leases: mpsc::UnboundedReceiver<(u64, Lease)>,
    }

    /// A heartbeat in a cluster of `nodes`; with 0, counting fails. The API server answers writes with `status`, or never.
    fn start(nodes: u32, status: Option<u16>) -> Fixture {
        let (sender, leases) = mpsc::unbounded_channel();
        let started = Instant::now();
        let service = tower::service_fn(move |request: Request<Body>| {
            let sender = sender.clone();
            async move {
                let (code, body) = if request.method() == Method::GET && nodes == 0 {
                    (429, json!({"code": 429}))
                } else if request.method() == Method::GET {
                    let metadata = json!({"remainingItemCount": nodes - 1});
                    (
                        200,
                        json!({"metadata": metadata, "items": [{"metadata": {}}]}),
                    )
                } else {
                    let bytes = request.into_body().collect_bytes().await.unwrap();
                    let lease = serde_json::from_slice(&bytes).unwrap();
                    sender.send((started.elapsed().as_secs(), lease)).unwrap();
                    let Some(code) = status else {
                        return std::future::pending().await;
                    };
                    (code, json!({"metadata": {}, "code": code}))
                };
                let body = Body::from(body.to_string().into_bytes());
                Response::builder().status(code).body(body)
            }
        });
        let client = kube::Client::new(service, "default");
        let written = Written::default();
        written.set(true);
        let gate = written.clone();
        let heartbeat = Heartbeat::new(client, "test", api::heartbeat::NODE_AGENT, "n1");
        tokio::spawn(heartbeat.run(move || gate.get().then(|| "uid".to_owned())));
        Fixture { written, leases }
    }

    #[tokio::test(start_paused = true)]
    async fn the_pace_follows_the_cluster_size_and_the_api_servers_answer() {
        for (nodes, status, pause, duration) in [
            (3, Some(200), 3, 9),
            (1000, Some(200), 20, 60),
            (3, Some(403), 10, 9),
            (3, None, 3, 9),
        ] {
            let mut fixture = start(nodes, status);
            for round in 0..3 {
                let (second, lease) = fixture.leases.recv().await.unwrap();
                assert_eq!(second, round * pause, "{nodes} nodes, status {status:?}");
                assert_eq!(api::heartbeat::holder(&lease), Some(("node-agent", "n1")));
                assert_eq!(api::heartbeat::duration(&lease).as_secs(), duration);
            }
            fixture.written.set(false);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn renewals_slow_down_while_the_cluster_size_is_unknown() {
        let mut fixture = start(0, Some(200));
        for expected in [0, 6, 18, 42, 90, 186, 286, 386] {
            assert_eq!(fixture.leases.recv().await.unwrap().0, expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn renewals_pause_while_a_report_is_unwritten() {
        let mut fixture = start(3, Some(200));
        fixture.leases.recv().await.unwrap();
        fixture.written.set(false);
        sleep(Duration::from_secs(20)).await;
        assert!(fixture.leases.is_empty());
        fixture.written.set(true);
        assert_eq!(fixture.leases.recv().await.unwrap().0, 20);
    }
}
