//! `noverlay version`: the versions of the command and of the daemons.
//! In: the daemons' pods and the NodeRoutes. Out: text, JSON or YAML.
//! Invariant: the command's own version is printed even if the cluster cannot be read.

use std::collections::BTreeMap;

use api::node_routes::NodeRoutes;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde::Serialize;

use crate::output::{self, Output};
use crate::snapshot::{APP_LABEL, Kind};
use crate::source::Source;
use crate::source::cluster::NotConfigured;
use crate::source::store::{List, Store};
use crate::status::escape;

const DAEMONS: [&str; 3] = ["cluster-manager", "node-agent", "frr-agent"];

/// Arguments of `noverlay version`.
#[derive(Debug, Clone, clap::Args)]
pub struct VersionArguments {
    /// Print only the version of this command, without contacting a cluster.
    #[arg(long)]
    pub client: bool,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t)]
    pub output: Output,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Versions {
    client_version: &'static str,
    /// Absent if no cluster was read.
    #[serde(skip_serializing_if = "Option::is_none")]
    daemons: Option<Vec<Daemon>>,
}

/// The instances of a daemon that have the same version and image.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct Daemon {
    name: String,
    /// Only the node-agent reports its version.
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    image: Option<String>,
    instances: usize,
}

pub(crate) fn run(arguments: &VersionArguments, source: &Source) -> anyhow::Result<bool> {
    let (daemons, error) = match (!arguments.client).then(|| source.read(read)) {
        None => (None, None),
        Some(Ok(daemons)) => (Some(daemons), None),
        Some(Err(error)) => (None, Some(error).filter(|e| !e.is::<NotConfigured>())),
    };
    let versions = Versions {
        client_version: env!("CARGO_PKG_VERSION"),
        daemons,
    };
    let structured = arguments.output.structured(&versions)?;
    output::print(&structured.unwrap_or_else(|| text(&versions)));
    error.map_or(Ok(true), Err)
}

async fn read(store: &Store) -> anyhow::Result<Vec<Daemon>> {
    let (pods, routes) = futures::join!(
        store.list(Kind::DaemonPod, None),
        store.list(Kind::NodeRoutes, None)
    );
    let (pods, routes): (List<Pod>, List<NodeRoutes>) = (pods?, routes?);
    pods.answer.permitted(pods.kind)?;
    routes.answer.permitted(routes.kind)?;
    Ok(daemons(&pods.objects, &routes.objects))
}

fn daemons(pods: &[Pod], routes: &[NodeRoutes]) -> Vec<Daemon> {
    let reported = routes.iter();
    let reported =
        reported.filter_map(|r| Some((r.name_any(), r.status.as_ref()?.version.clone()?)));
    let mut reported: BTreeMap<String, String> = reported.collect();
    let mut counts: BTreeMap<(&str, Option<String>, Option<String>), usize> = BTreeMap::new();
    for pod in pods {
        let label = pod.labels().get(APP_LABEL).map(String::as_str);
        let name = label.filter(|name| DAEMONS.contains(name));
        let Some((name, spec)) = name.zip(pod.spec.as_ref()) else {
            continue;
        };
        let container = spec.containers.iter().find(|c| c.name == name);
        let image = container
            .or(spec.containers.first())
            .and_then(|c| c.image.clone());
        let node = spec.node_name.as_ref().filter(|_| name == "node-agent");
        let version = node.and_then(|node| reported.remove(node));
        *counts.entry((name, version, image)).or_default() += 1;
    }
    // Agents that do not run in a pod.
    for version in reported.into_values() {
        *counts
            .entry(("node-agent", Some(version), None))
            .or_default() += 1;
    }
    let daemon = |((name, version, image), instances): ((&str, _, _), _)| Daemon {
        name: name.to_owned(),
        version,
        image,
        instances,
    };
    counts.into_iter().map(daemon).collect()
}

fn text(versions: &Versions) -> String {
    let mut out = format!("noverlay: {}\n", versions.client_version);
    if versions.daemons.as_ref().is_some_and(Vec::is_empty) {
        out.push_str("no noverlay daemons found in the cluster\n");
    }
    for daemon in versions.daemons.iter().flatten() {
        let image = daemon.image.as_ref().map(|image| format!("image {image}"));
        let known: Vec<String> = daemon.version.clone().into_iter().chain(image).collect();
        let (name, count) = (&daemon.name, daemon.instances);
        let noun = if count == 1 { "instance" } else { "instances" };
        out.push_str(&escape::line(&format!(
            "{name}: {} ({count} {noun})",
            known.join(", ")
        )));
    }
    out
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::snapshot::{NAMESPACE, Snapshot};

    #[test]
    fn instances_are_grouped_by_version_and_image() {
        let pod = |name: &str, node: &str| {
            json!({"kind": "Pod", "metadata": {"namespace": NAMESPACE, "labels": {APP_LABEL: name}},
                "spec": {"nodeName": node, "containers": [{"name": name, "image": "i:1"}]}})
        };
        let routes = |node: &str, version: &str| json!({"kind": "NodeRoutes", "metadata": {"name": node}, "status": {"version": version}});
        let objects = [
            pod("cluster-manager", "n1"),
            pod("node-agent", "n1"),
            pod("node-agent", "n2"),
            pod("other", "n2"),
            routes("n1", "1.0"),
            routes("n2", "1.0"),
            routes("n3", "2\x1b"),
        ];
        let cluster = objects
            .into_iter()
            .fold(Snapshot::for_test(), Snapshot::with);
        let versions = Versions {
            client_version: "3",
            daemons: Some(daemons(&cluster.daemon_pods, &cluster.node_routes)),
        };
        let expected = "noverlay: 3\ncluster-manager: image i:1 (1 instance)\n\
            node-agent: 1.0, image i:1 (2 instances)\nnode-agent: 2\\u{1b} (1 instance)\n";
        assert_eq!(text(&versions), expected);
    }
}
