//! The objects that the agents and kubelets of a healthy route-reflector cluster would write.
//! In: the Nodes as the cluster-manager has annotated them. Out: NodeRoutes, FRRNodeStates, BGPSessionStates, pods and Leases.
//! Invariant: heartbeats are renewed at the real rate for as long as [`Agents`] exists. Not here: measuring.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::frr_state::{LABEL_NODE, LABEL_PEER, LABEL_VRF};
use api::heartbeat;
use futures::StreamExt;
use k8s_openapi::jiff::Timestamp;
use model::node::Node;
use model::{NetworkName, NodeName, Prefix, route_digest};
use plan_cluster::fabric::roles::Role;
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use super::super::cluster::{AT_ONCE, Cluster, STATES, send};
use super::super::config;

const REPORTS: &str = "/apis/noverlay.io/v1alpha1/noderoutes";
const SESSIONS: &str = "/apis/frrk8s.metallb.io/v1beta1/namespaces/frr-k8s-system/bgpsessionstates";
const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/noverlay-system/leases";
const MERGE: &str = "application/merge-patch+json";
const SINCE: &str = "2026-01-01T00:00:00Z";

/// The simulated agents of all nodes.
pub(super) struct Agents {
    nodes: Vec<Node>,
    /// The digest of each node's complete report, by network.
    digests: BTreeMap<NetworkName, BTreeMap<NodeName, String>>,
    pub(super) interval: Duration,
    heartbeats: JoinHandle<()>,
}

impl Agents {
    pub(super) async fn start(cluster: &Cluster) -> Self {
        let nodes = cluster.nodes().await.into_iter();
        let nodes =
            nodes.map(|node| api::decode_node(&serde_json::from_value(node).expect("a Node")));
        let nodes: Vec<Node> = nodes.collect();
        let is_reflector = |node: &&Node| Role::of(node) == Some(Role::Reflector);
        let (reflectors, members): (Vec<&Node>, Vec<&Node>) = nodes.iter().partition(is_reflector);
        let sources = config::sources(cluster).await;
        for group in [&reflectors, &members] {
            let running = shortened(&config::text(&sources, group[0]));
            create(
                cluster,
                STATES,
                group.iter().map(|node| frr_state(node, &running)),
            )
            .await;
        }
        let clients = reflectors
            .iter()
            .flat_map(|r| nodes.iter().map(move |n| (*r, n)));
        let upstream = members
            .iter()
            .flat_map(|m| reflectors.iter().map(move |r| (*m, *r)));
        let ends = clients.chain(upstream).filter(|(a, b)| a.name != b.name);
        create(cluster, SESSIONS, ends.map(|(a, b)| session(a, b))).await;
        for daemon_set in cluster.list("/apis/apps/v1/daemonsets").await {
            let namespace = daemon_set["metadata"]["namespace"]
                .as_str()
                .expect("a namespace");
            let path = format!("/api/v1/namespaces/{namespace}/pods");
            create(
                cluster,
                &path,
                nodes.iter().map(|node| pod(&daemon_set, node)),
            )
            .await;
        }
        let daemons = [heartbeat::NODE_AGENT, heartbeat::FRR_AGENT];
        let interval = heartbeat::interval(nodes.len());
        let leases = nodes
            .iter()
            .flat_map(|node| daemons.map(|daemon| lease(daemon, node, interval)));
        let leases: Vec<Value> = leases.collect();
        let agents = Self {
            digests: digests(&nodes),
            heartbeats: tokio::spawn(renew(cluster.client(), leases, interval)),
            nodes,
            interval,
        };
        let began = tokio::time::Instant::now();
        let reports = (0..agents.nodes.len()).map(|node| agents.node_routes(node, true));
        create(cluster, REPORTS, reports).await;
        // The first round of renewals creates the Leases.
        tokio::time::sleep_until(began + interval).await;
        agents
    }

    /// Rewrites a node's report. An incomplete one lacks one route in each network.
    pub(super) async fn report(&self, cluster: &Cluster, node: usize, is_complete: bool) {
        write_status(cluster, REPORTS, &self.node_routes(node, is_complete)).await;
    }

    fn node_routes(&self, index: usize, is_complete: bool) -> Value {
        let (node, peers) = (&self.nodes[index], self.nodes.len() - 1);
        let next = &self.nodes[(index + 1) % self.nodes.len()];
        let networks = self.digests.iter().map(|(network, digests)| {
            let message = format!("all probed paths of network {network} answer at the pod MTU");
            let mut entry = json!({
                "name": network.as_str(), "expected": peers, "inKernel": peers, "inOvn": peers, "imported": peers,
                "digest": digests[&node.name], "paths": {"direct": peers, "host": 0, "tunnel": 0, "failed": 0, "unreachable": 0},
                "conditions": [condition("PathsVerified", "Verified", &message)],
            });
            if !is_complete {
                let subnet = next.subnets.known().expect("subnets")[network][0];
                entry["inOvn"] = json!(peers - 1);
                entry["missing"] = json!([format!("{} {subnet}: in kernel, not in OVN", next.name)]);
            }
            entry
        });
        let conditions = ["AgentReady", "OvnApplied", "Ready"]
            .map(|kind| condition(kind, kind, "all checks of this condition pass"));
        json!({
            "apiVersion": "noverlay.io/v1alpha1", "kind": "NodeRoutes", "metadata": metadata(node.name.as_str()), "spec": {},
            "status": {"networks": networks.collect::<Vec<_>>(), "mode": "build", "version": env!("CARGO_PKG_VERSION"), "conditions": conditions},
        })
    }
}

impl Drop for Agents {
    fn drop(&mut self) {
        self.heartbeats.abort();
    }
}

fn digests(nodes: &[Node]) -> BTreeMap<NetworkName, BTreeMap<NodeName, String>> {
    let mut networks: BTreeMap<&NetworkName, BTreeMap<NodeName, BTreeSet<Prefix>>> =
        BTreeMap::new();
    for node in nodes {
        for (network, subnets) in node.subnets.known().expect("subnets") {
            let of_network = networks.entry(network).or_default();
            of_network.insert(node.name.clone(), subnets.iter().copied().collect());
        }
    }
    let networks = networks.into_iter();
    networks
        .map(|(name, subnets)| (name.clone(), route_digest::complete(&subnets)))
        .collect()
}

/// Creates each object, then writes its status.
async fn create(cluster: &Cluster, path: &str, objects: impl Iterator<Item = Value>) {
    let calls = objects.map(|object| async move {
        let mut bare = object.clone();
        bare["status"] = json!({});
        let created = cluster.call("POST", path, "application/json", &bare).await;
        created.expect("the object is created");
        write_status(cluster, path, &object).await;
    });
    let calls = futures::stream::iter(calls).buffer_unordered(AT_ONCE);
    calls.collect::<()>().await;
}

async fn write_status(cluster: &Cluster, path: &str, object: &Value) {
    let name = object["metadata"]["name"].as_str().expect("a name");
    let (path, body) = (
        format!("{path}/{name}/status"),
        json!({"status": object["status"]}),
    );
    let written = cluster.call("PATCH", &path, MERGE, &body).await;
    written.expect("the status is stored");
}

/// Renews the Leases in turn, each once per interval.
async fn renew(client: kube::Client, leases: Vec<Value>, interval: Duration) {
    let mut ticks = tokio::time::interval(interval / u32::try_from(leases.len()).expect("a size"));
    for mut lease in leases.into_iter().cycle() {
        ticks.tick().await;
        lease["spec"]["renewTime"] = json!(format!("{:.6}", Timestamp::now()));
        let name = lease["metadata"]["name"].as_str().expect("a name");
        let (client, path) = (
            client.clone(),
            format!("{LEASES}/{name}?fieldManager=bench"),
        );
        tokio::spawn(async move {
            // A lost renewal shows as a stale heartbeat in the measurements.
            drop(
                send(
                    &client,
                    "PATCH",
                    &path,
                    "application/apply-patch+yaml",
                    &lease,
                )
                .await,
            );
        });
    }
}

/// The lines that fit into 1 MiB of JSON, which is what the frr-agent reports of a running configuration.
fn shortened(running: &str) -> String {
    let mut size = 0;
    let lines = running.split_inclusive('\n').take_while(|line| {
        size += line.len() + 1;
        size <= 1 << 20
    });
    lines.collect()
}

fn metadata(name: &str) -> Value {
    json!({"name": name, "labels": {"app.kubernetes.io/managed-by": "noverlay"}})
}

fn condition(kind: &str, reason: &str, message: &str) -> Value {
    json!({"type": kind, "status": "True", "reason": reason, "message": message, "lastTransitionTime": SINCE})
}

fn frr_state(node: &Node, running: &str) -> Value {
    json!({
        "apiVersion": "frrk8s.metallb.io/v1beta1", "kind": "FRRNodeState", "metadata": metadata(node.name.as_str()), "spec": {},
        "status": {"lastConversionResult": "success", "lastReloadResult": "success", "runningConfig": running},
    })
}

fn session(node: &Node, peer: &Node) -> Value {
    let (name, address) = (node.name.as_str(), peer.internal_ips[0].to_string());
    let mut metadata = metadata(&format!("{name}-{}", peer.name));
    for (label, value) in [(LABEL_NODE, name), (LABEL_PEER, &address), (LABEL_VRF, "")] {
        metadata["labels"][label] = json!(value);
    }
    json!({
        "apiVersion": "frrk8s.metallb.io/v1beta1", "kind": "BGPSessionState", "metadata": metadata, "spec": {},
        "status": {"node": name, "peer": address, "vrf": "", "bgpStatus": "Established", "bfdStatus": "Up"},
    })
}

/// A running pod from the template of a shipped DaemonSet.
fn pod(daemon_set: &Value, node: &Node) -> Value {
    let mut pod = daemon_set["spec"]["template"].clone();
    let daemon = daemon_set["metadata"]["name"].as_str().expect("a name");
    let containers = pod["spec"]["containers"]
        .as_array()
        .expect("containers")
        .iter();
    let containers = containers.map(|container| {
        json!({"name": container["name"], "image": container["image"], "imageID": "", "ready": true, "started": true,
            "restartCount": 0, "state": {"running": {"startedAt": SINCE}}})
    });
    let conditions = ["Initialized", "Ready", "ContainersReady", "PodScheduled"]
        .map(|kind| json!({"type": kind, "status": "True", "lastTransitionTime": SINCE}));
    let address = node.internal_ips[0].to_string();
    let status = json!({"phase": "Running", "hostIP": address, "podIP": address, "startTime": SINCE,
        "conditions": conditions, "containerStatuses": containers.collect::<Vec<_>>()});
    pod["status"] = status;
    pod["metadata"]["name"] = json!(format!("{daemon}-{}", node.name));
    pod["spec"]["nodeName"] = json!(node.name.as_str());
    pod
}

fn lease(daemon: &str, node: &Node, interval: Duration) -> Value {
    let mut metadata = metadata(&heartbeat::name(daemon, node.name.as_str()));
    metadata["labels"][heartbeat::DAEMON_LABEL] = json!(daemon);
    json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata,
        "spec": {"holderIdentity": node.name.as_str(), "leaseDurationSeconds": heartbeat::duration_for(interval).as_secs()},
    })
}
