//! Recommends larger resource requests if the cluster has outgrown the defaults.

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

use super::report::{Check, Outcome, group};
use crate::snapshot::{APP_LABEL, Snapshot};
use crate::why::Section;

/// From each of these sizes on, OVN needs about twice its default memory requests (docs/scale.md).
const SERVICES: usize = 2000;
const NODES: usize = 500;
const NODES_TIMES_NETWORKS: usize = 500;
/// The memory that ovn-controller requests by default.
const DEFAULT_REQUEST: &str = "32Mi";

/// There is no check unless noverlay runs OVN's pods.
pub(super) fn checks(snapshot: &Snapshot) -> Vec<Check> {
    let is_ovn = |pod: &&Pod| {
        pod.labels()
            .get(APP_LABEL)
            .is_some_and(|name| name == "ovn")
    };
    let pods = Vec::from_iter(snapshot.daemon_pods.iter().filter(is_ovn));
    if pods.is_empty() {
        return Vec::new();
    }
    let outcome = match large_size(snapshot) {
        None => Outcome::passed("the default resource requests suit the cluster's size"),
        Some(size) if pods.into_iter().any(has_default_request) => Outcome::failed(
            format!("the cluster has {size}, but OVN has the resource requests of a small cluster"),
            "Add the Kustomize component manifests/components/large-cluster.",
            Section::of_cause(model::Cause::OvnBusy.name()),
        )
        .warning(),
        Some(size) => Outcome::passed(format!(
            "the cluster has {size}, and OVN's resource requests are set"
        )),
    };
    group("installation", [("requests", outcome)])
}

fn large_size(snapshot: &Snapshot) -> Option<String> {
    let (services, nodes) = (snapshot.services.len(), snapshot.nodes.len());
    let reports = snapshot
        .node_routes
        .iter()
        .filter_map(|report| report.status.as_ref());
    let networks = reports
        .map(|status| status.networks.len())
        .max()
        .unwrap_or(1);
    if services >= SERVICES {
        Some(format!("{services} Services"))
    } else if nodes >= NODES {
        Some(format!("{nodes} Nodes"))
    } else {
        (nodes * networks >= NODES_TIMES_NETWORKS)
            .then(|| format!("{nodes} Nodes and {networks} networks"))
    }
}

fn has_default_request(pod: &Pod) -> bool {
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    let mut controllers = containers.filter(|container| container.name == "controller");
    let memory =
        controllers.find_map(|own| own.resources.as_ref()?.requests.as_ref()?.get("memory"));
    memory.is_none_or(|memory| memory.0 == DEFAULT_REQUEST)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::report::CheckState;
    use super::*;

    #[test]
    fn a_large_cluster_with_the_default_requests_gets_a_warning() {
        let manifest = include_str!("../../../../manifests/overlays/cni/ovn.yaml");
        let (_, controller) = manifest.split_once("- name: controller").unwrap();
        assert!(controller.contains(&format!("memory: {DEFAULT_REQUEST}}}")));
        for (nodes, services, memory, expected) in [
            (3, SERVICES - 1, DEFAULT_REQUEST, CheckState::Passed),
            (3, SERVICES, DEFAULT_REQUEST, CheckState::Warning),
            (NODES, 1, DEFAULT_REQUEST, CheckState::Warning),
            (NODES, SERVICES, "384Mi", CheckState::Passed),
        ] {
            let controller =
                json!({"name": "controller", "resources": {"requests": {"memory": memory}}});
            let pod = json!({"metadata": {"labels": {APP_LABEL: "ovn"}}, "spec": {"containers": [controller]}});
            let mut snapshot = Snapshot::default();
            snapshot.nodes.resize_with(nodes, Default::default);
            snapshot.services.resize_with(services, Default::default);
            assert_eq!(checks(&snapshot), []);
            snapshot
                .daemon_pods
                .push(serde_json::from_value(pod).unwrap());
            assert_eq!(checks(&snapshot)[0].outcome.state, expected);
        }
    }
}
