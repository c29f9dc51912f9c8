//! Finds the nodes that exceed the limits on host ports.

use std::collections::{BTreeMap, BTreeSet};

use agent_policy::decode::node_addresses;
use agent_services::decode;
use kube::ResourceExt;
use model::{Cause, ObjectKey};
use plan_services::NodePorts;
use plan_services::limits::{MAX_HOST_PORTS, MAX_NODE_FRONTENDS};

use super::finding::{Finding, list};
use crate::snapshot::Snapshot;

pub(crate) const PROXY_NAME: &str = "service.kubernetes.io/service-proxy-name";

fn key_of(object: &impl ResourceExt) -> ObjectKey {
    ObjectKey::new(object.namespace().unwrap_or_default(), object.name_any())
}

/// The node ports and host ports, as the node-agents index them.
pub(crate) fn index(snapshot: &Snapshot) -> NodePorts {
    let nodes = snapshot
        .nodes
        .iter()
        .map(|node| node_addresses(node).into());
    let mut ports = NodePorts::new(&Vec::from_iter(nodes));
    let proxied = snapshot
        .services
        .iter()
        .filter(|object| !object.labels().contains_key(PROXY_NAME));
    let services =
        BTreeMap::from_iter(proxied.map(|object| (key_of(object), decode::service(object))));
    ports.set_services(services.iter());
    let policies = snapshot.policies.iter().map(key_of);
    let policies = policies.chain(snapshot.admin_policies.keys().cloned());
    let namespaces = BTreeSet::from_iter(policies.map(|key| key.namespace));
    let has_egress_ips = snapshot.egress_ips.iter().any(|all| !all.is_empty());
    ports.restricted = (!has_egress_ips && !namespaces.contains("")).then_some(namespaces);
    ports
}

pub(super) fn excess(snapshot: &Snapshot) -> Vec<Finding> {
    let has_services = (snapshot.settings.iter()).any(|settings| settings.pod_network.services);
    let ports = has_services.then(|| index(snapshot));
    let Some(ports) = ports.filter(NodePorts::has_restrictions) else {
        return Vec::new();
    };
    let mut findings = Vec::new();
    let nodes = ports.excess_host_ports();
    let nodes = Vec::from_iter(nodes.filter_map(|at| Some(snapshot.nodes.get(at)?.name_any())));
    if !nodes.is_empty() {
        let message = format!(
            "the host ports of {} exceed {MAX_HOST_PORTS} per node, or the node's share of {MAX_NODE_FRONTENDS} host ports times node addresses, so the rest are closed to pods and other nodes",
            list(&nodes)
        );
        findings.push(Finding::new(Cause::TooManyHostPorts, message));
    }
    findings
}
