//! The settings that OVN-Kubernetes uses on this node.
//! In: Northbound rows, Nodes, links. Out: the observed values, their annotation, and the problem if the file contradicts them.
//! Invariant: what cannot be read now keeps its last value; another node's annotation cannot add a cluster subnet.
//! Not here: the comparison with the file (`model::discovery`).

use std::sync::Arc;

use model::address::ClusterSubnet;
use model::discovery::{MISMATCH, Northbound, Parameters};
use model::kernel::LinkFact;
use model::names::management_device;
use model::node::{Node, annotation};
use model::{NetworkName, Prefix, Problem};

use crate::snapshot::NetworkView;

/// What OVN-Kubernetes uses. `last` is the previous result; after a restart, the node's own annotation stands in for it.
#[must_use]
pub fn observe(
    own: &Node,
    nodes: &[Arc<Node>],
    northbound: Option<&Northbound>,
    links: &[LinkFact],
    last: &Parameters,
) -> Parameters {
    let last = if last.cluster_subnets.is_empty() {
        &own.discovered
    } else {
        last
    };
    let mut observed = Parameters {
        mode: own.discovered.mode,
        masquerade_subnets: own.discovered.masquerade_subnets.clone(),
        ..last.clone()
    };
    if let Some(rows) = northbound
        && let Some(subnets) = cluster_subnets(&rows.routed, own, nodes)
    {
        // OVN-Kubernetes omits `gateway_mtu` if the datapath cannot check packet lengths.
        let device = management_device(0);
        let port = links.iter().find(|link| link.name == device);
        observed.mtu = rows.mtu.or(port.map(|link| link.mtu)).or(last.mtu);
        observed.cluster_subnets = subnets;
        observed.join_subnets.clone_from(&rows.join_subnets);
    }
    observed
}

/// The routed prefixes in which a node has a subnet, with that subnet's length.
///
/// `None` unless they contain all of this node's subnets: OVN-Kubernetes is still writing its routes, or runs no-overlay mode itself.
fn cluster_subnets(
    routed: &[Prefix],
    own: &Node,
    nodes: &[Arc<Node>],
) -> Option<Vec<ClusterSubnet>> {
    let is_inside = |inner: &Prefix, outer: &Prefix| outer != inner && outer.contains(inner);
    // The old route stays when a cluster subnet is widened.
    let is_widest = |prefix: &&Prefix| !routed.iter().any(|other| is_inside(prefix, other));
    let in_use = |cidr: &Prefix| {
        let nodes = std::iter::once(own).chain(nodes.iter().map(Arc::as_ref));
        let inside = nodes.flat_map(pod_subnets).filter(|s| is_inside(s, cidr));
        // Parsing rejects a length that no node subnet can have.
        let mut valid = inside.filter_map(|s| format!("{cidr}/{}", s.bits()).parse().ok());
        valid.next()
    };
    let found: Vec<ClusterSubnet> = routed.iter().filter(is_widest).filter_map(in_use).collect();
    let is_covered = |subnet: &Prefix| found.iter().any(|found| found.cidr.contains(subnet));
    let own = pod_subnets(own);
    (!own.is_empty() && own.iter().all(is_covered)).then_some(found)
}

fn pod_subnets(node: &Node) -> &[Prefix] {
    let all = node.subnets.known();
    let subnets = all.and_then(|all| all.get(&NetworkName::default_network()));
    subnets.map_or(&[], Vec::as_slice)
}

/// The annotation that tells the cluster-manager what only the Northbound database shows.
#[must_use]
pub fn published(observed: &Parameters) -> Option<(String, String)> {
    fn list(items: &[impl ToString]) -> String {
        let quoted = items.iter().map(|item| format!("{:?}", item.to_string()));
        quoted.collect::<Vec<_>>().join(",")
    }
    if observed.cluster_subnets.is_empty() {
        return None;
    }
    let mtu = observed.mtu.map(|mtu| format!(",\"mtu\":{mtu}"));
    let value = format!(
        "{{\"clusterSubnets\":[{}],\"joinSubnets\":[{}]{}}}",
        list(&observed.cluster_subnets),
        list(&observed.join_subnets),
        mtu.unwrap_or_default()
    );
    Some((annotation::DISCOVERED.to_owned(), value))
}

/// The problem that keeps a network on Geneve because keys that apply to it contradict OVN-Kubernetes.
#[must_use]
pub fn mismatch(view: NetworkView<'_>) -> Option<Problem> {
    let name = view.name();
    let all = view.node.contradictions.iter();
    let relevant = all.filter(|found| name.is_default() || found.key.is_node_wide());
    let texts: Vec<String> = relevant.map(ToString::to_string).collect();
    (!texts.is_empty()).then(|| Problem::new(format!("network {name}"), MISMATCH, texts.join("; ")))
}
