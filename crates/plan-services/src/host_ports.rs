//! Translates the `hostPort`s of all nodes on the client's switch, so that policies see both pods.
//!
//! Each node lists its own in an annotation, so no node watches remote pods. The portmap plugin serves all other clients.

use std::net::SocketAddr;

use model::{Family, ObjectKey};
use plan_node::Reserved;
use pod_network::{Networks, NodeNetwork};

use crate::balancers::Vips;
pub use crate::port_mappings::{Mapping, TRUNCATED};
use crate::{Claims, Cluster, Frontend, LoadBalancer, NodePorts, Role, Service};

/// The owner of the rows. No Service has this name.
#[must_use]
pub fn key() -> ObjectKey {
    ObjectKey::new("noverlay.io", "host-ports")
}

/// This node's host ports that other nodes translate, once they have seen its annotation.
pub fn translated(
    network: &NodeNetwork,
    cluster: &Cluster,
    nodes: &NodePorts,
) -> impl Iterator<Item = Frontend> {
    let own = nodes.host_ports.of(&network.subnets);
    own.take(nodes.host_ports.share)
        .map(|(frontend, _)| frontend)
        .filter(|frontend| !cluster.is_reserved(frontend))
}

/// The rows on the switch of `network`, the default network. Services and reserved ports take precedence.
#[must_use]
pub fn plan(
    (networks, network): (&Networks, &NodeNetwork),
    (claims, cluster, nodes): (&Claims, &Cluster, &NodePorts),
) -> Vec<LoadBalancer> {
    let service = Service::default();
    let mut vips = Vips::new(&service);
    let is_local = |pod: SocketAddr| network.subnets.iter().any(|own| own.contains_ip(pod.ip()));
    // The limit that the nodes share does not apply to a node's own pods.
    let shared = nodes.host_ports.pods.iter().map(|(key, pod)| (*key, *pod));
    for (frontend, pod) in shared.chain(nodes.host_ports.of(&network.subnets)) {
        let mut addresses = Vec::new();
        // An address that several nodes have leads to this one.
        if is_local(pod) || !networks.host_addresses.contains(&frontend.ip) {
            addresses.push(frontend.ip);
        }
        // A port on all of this node's addresses is also on the unpublished ones.
        if network.management.iter().any(|own| own.ip == frontend.ip) {
            let subnets = networks.masquerade_subnets.iter();
            addresses.extend(subnets.filter_map(|subnet| subnet.nth(Reserved::Host as u128)));
            addresses.extend(networks.host_addresses.iter().copied());
        }
        for ip in addresses {
            let vip = Frontend { ip, ..frontend };
            let is_free =
                claims.owner(&vip).or(nodes.owner(&vip)).is_none() && !cluster.is_reserved(&vip);
            if is_free && Family::of(ip) == Family::of(pod.ip()) {
                vips.insert(vip.protocol, Role::Switch, vip.address(), [pod].into());
            }
        }
    }
    vips.into_rows(&key(), networks)
}
