//! Finds the Services that exceed the limit on node ports.

use std::collections::{BTreeMap, BTreeSet};

use agent_policy::decode::node_addresses;
use agent_services::decode;
use kube::ResourceExt;
use model::{Cause, ObjectKey};
use plan_services::NodePorts;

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

pub(super) fn excess(snapshot: &Snapshot) -> Option<Finding> {
    if !snapshot.settings.as_ref()?.pod_network.services {
        return None;
    }
    let ports = index(snapshot);
    let names = Vec::from_iter(ports.excess().iter().map(ToString::to_string));
    let message = format!(
        "node ports times node addresses exceed {}, so where a policy or an EgressIP may apply, pods reach the node ports of {} only on their own node",
        plan_services::limits::MAX_NODE_FRONTENDS,
        list(&names)
    );
    (!names.is_empty() && ports.has_restrictions())
        .then(|| Finding::new(Cause::TooManyNodePorts, message))
}
