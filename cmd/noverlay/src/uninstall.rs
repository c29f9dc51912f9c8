//! `noverlay uninstall-node`: nodes beside OVN-Kubernetes as they were found.
//! In: names of nodes, a kubeconfig that may patch them. Out: an annotation on each; a line for each when its agent is done, or why not.
//! Invariant: no Node is changed unless all that are named exist; only the agent says that it is done, by removing its annotations last.
//! Not here: removing rows, rules and tables, and in which order (node-agent).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, bail};
use api::node_routes::{BUILT, NodeRoutes};
use k8s_openapi::api::core::v1::Node;
use kube::api::{ListParams, Patch, PatchParams};
use kube::{Api, ResourceExt};
use model::node::annotation::{HOST_MTU, UNDERLAY_READY, UNINSTALL};
use serde_json::json;
use tokio::time::Instant;

use crate::source::cluster::Cluster;
use crate::status::escape;

mod leftovers;

/// Between two looks at the Nodes.
const PAUSE: Duration = Duration::from_secs(2);

/// Which nodes.
#[derive(Debug, clap::Args)]
pub struct UninstallArguments {
    /// Nodes to uninstall from. Each keeps two ip rules while other nodes still advertise their pod subnets to it.
    #[arg(required_unless_present = "all", conflicts_with = "all")]
    pub nodes: Vec<String>,
    /// Uninstall from all nodes.
    #[arg(long)]
    pub all: bool,
    /// How long to wait for the node-agents, such as 90s or 5m. They continue the cleanup after the timeout.
    #[arg(long, value_name = "DURATION", default_value_t = 300, value_parser = seconds)]
    pub timeout: u32,
}

/// A number of seconds, or a Go duration that is rounded up to seconds.
fn seconds(text: &str) -> Result<u32, &'static str> {
    let duration = || u32::try_from(api::duration::exact(text)?.as_millis().div_ceil(1000)).ok();
    text.parse()
        .ok()
        .or_else(duration)
        .ok_or("expected a number of seconds or a duration such as 90s or 5m")
}

/// Prints one line, which may contain text from the cluster.
fn print(line: &str) {
    crate::output::print(&escape::line(line));
}

/// Whether the agents of these nodes have finished and, with `--all`, no remaining object affects pod traffic.
pub(crate) async fn uninstall(
    arguments: &UninstallArguments,
    cluster: &Cluster,
) -> anyhow::Result<bool> {
    let nodes: Api<Node> = Api::all(cluster.client.clone());
    let existing = installed(cluster, &nodes).await?;
    if let Some(name) = arguments
        .nodes
        .iter()
        .find(|name| !existing.contains_key(*name))
    {
        bail!("Node {name:?} does not exist; nothing was changed");
    }
    let is_meant = |name: &&String| arguments.all || arguments.nodes.contains(name);
    let mut open: BTreeSet<String> = existing.keys().filter(is_meant).cloned().collect();
    let patch = Patch::Merge(json!({"metadata": {"annotations": {UNINSTALL: "true"}}}));
    for name in &open {
        let params = PatchParams::default();
        let patched = cluster
            .call(nodes.patch_metadata(name, &params, &patch))
            .await;
        patched.with_context(|| format!("cannot annotate Node {name}"))?;
    }
    print(&format!(
        "waiting for node-agents; to undo: kubectl annotate node NODE {UNINSTALL}-"
    ));
    let deadline = Instant::now() + Duration::from_secs(arguments.timeout.into());
    loop {
        // An API server that is away for a moment stops no agent.
        if let Ok(now) = installed(cluster, &nodes).await {
            for name in open.extract_if(.., |name| now.get(name) != Some(&true)) {
                print(&format!(
                    "{name}: {}",
                    ended(existing.get(&name) == Some(&true), now.contains_key(&name))
                ));
            }
        }
        if open.is_empty() || Instant::now() >= deadline {
            break;
        }
        tokio::time::sleep(PAUSE).await;
    }
    for name in &open {
        let why = reported(cluster, name).await;
        let why = why.as_deref().unwrap_or(
            "its NodeRoutes reports no reason; check that a node-agent with [ovn] topology = adopt runs on the node",
        );
        print(&format!(
            "{name}: not done after {} s: {why}",
            arguments.timeout
        ));
    }
    let is_harmless = !arguments.all || leftovers::report(cluster).await;
    Ok(open.is_empty() && is_harmless)
}

/// What is known of a node that has no annotation of an agent now.
fn ended(had_agent: bool, exists: bool) -> &'static str {
    match (had_agent, exists) {
        (true, true) => "cleanup of the node is complete",
        (false, true) => {
            "no node-agent reports on this node: it was already uninstalled, or has never run there"
        }
        (_, false) => "the Node was deleted during the cleanup; the state of the host is unknown",
    }
}

/// By Node, whether it has annotations of a node-agent.
async fn installed(cluster: &Cluster, nodes: &Api<Node>) -> anyhow::Result<BTreeMap<String, bool>> {
    let all = cluster
        .call(nodes.list_metadata(&ListParams::default()))
        .await;
    let all = all.context("cannot list Nodes")?.into_iter().map(|node| {
        let has = |key| node.annotations().contains_key(key);
        (node.name_any(), has(HOST_MTU) || has(UNDERLAY_READY))
    });
    Ok(all.collect())
}

/// What a node's agent says that it waits for.
async fn reported(cluster: &Cluster, node: &str) -> Option<String> {
    let reports: Api<NodeRoutes> = Api::all(cluster.client.clone());
    let status = cluster.call(reports.get(node)).await.ok()?.status?;
    status.networks.iter().find_map(|network| {
        let mut conditions = network.conditions.iter();
        let built = conditions.find(|c| c.type_ == BUILT && c.status == "False")?;
        let (reason, message) = (&built.reason, &built.message);
        Some(format!("network {}: {reason}: {message}", network.name))
    })
}
