//! Evaluates NetworkPolicies for one packet, directly from the API's definition and without the planner's code.

use model::{LabelSelector, ObjectKey};
use plan_policy::{Direction, PolicyPort, PortMatch};

use crate::cluster::{Cluster, Packet, Peer, PodSpec};

pub(crate) fn allows(cluster: &Cluster, packet: &Packet<'_>) -> bool {
    let namespace = &packet.pod.namespace;
    let policies = cluster
        .policies
        .iter()
        .filter(|(key, _)| key.namespace == *namespace);
    let Some(pod) = cluster.pods.get(packet.pod) else {
        return policies.count() == 0;
    };
    let owner = (cluster.pods.iter())
        .filter(|(_, pod)| {
            pod.network == packet.port.network && pod.addresses.contains(&packet.peer)
        })
        .max_by_key(|(key, pod)| (pod.attached_at, *key));
    let selecting = policies
        .map(|(_, policy)| policy)
        .filter(|policy| policy.selector.matches(&pod.labels));
    let (isolating, destination): (Vec<_>, _) = match packet.direction {
        Direction::Ingress => (
            selecting.filter_map(|p| p.ingress.as_ref()).collect(),
            Some(pod),
        ),
        Direction::Egress => (
            selecting.filter_map(|p| p.egress.as_ref()).collect(),
            owner.map(|(_, pod)| pod),
        ),
    };
    isolating.is_empty()
        || isolating.into_iter().flatten().any(|rule| {
            (rule.peers.is_empty()
                || rule
                    .peers
                    .iter()
                    .any(|peer| is_peer(cluster, packet, peer, owner)))
                && (rule.ports.is_empty()
                    || rule
                        .ports
                        .iter()
                        .any(|port| is_port(packet, port, destination)))
        })
}

fn is_peer(
    cluster: &Cluster,
    packet: &Packet<'_>,
    peer: &Peer,
    owner: Option<(&ObjectKey, &PodSpec)>,
) -> bool {
    match peer {
        Peer::Block(block, except) => {
            block.contains_ip(packet.peer) && !except.iter().any(|e| e.contains_ip(packet.peer))
        }
        Peer::Pods(namespaces, pods) => owner.is_some_and(|(key, pod)| {
            let is_in_scope = match namespaces {
                None => key.namespace == packet.pod.namespace,
                Some(selector) => selects_namespace(cluster, selector, &key.namespace),
            };
            is_in_scope && pods.matches(&pod.labels)
        }),
    }
}

/// Of a namespace that is not in the cache yet, only the name is known.
fn selects_namespace(cluster: &Cluster, selector: &LabelSelector, name: &str) -> bool {
    match cluster.namespaces.get(name) {
        Some(labels) => selector.matches(labels),
        None => {
            selector.is_empty()
                || *selector == LabelSelector::label("kubernetes.io/metadata.name", name)
        }
    }
}

fn is_port(packet: &Packet<'_>, port: &PolicyPort, destination: Option<&PodSpec>) -> bool {
    let Some((protocol, number)) = packet
        .destination
        .filter(|(protocol, _)| *protocol == port.protocol)
    else {
        return false;
    };
    match &port.port {
        PortMatch::Any => true,
        PortMatch::Range(first, last) => (*first..=*last).contains(&number),
        PortMatch::Named(name) => (destination.iter().flat_map(|pod| &pod.ports))
            .any(|p| *p.name == **name && p.protocol == protocol && p.number == number),
    }
}
