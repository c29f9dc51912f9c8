//! Evaluates all policies for one packet, directly from the API's definition and without the planner's code.

use model::{LabelSelector, ObjectKey, Prefix};
use plan_policy::{Action, Direction, PolicyPort, PortMatch, Tier};

use crate::cluster::{AdminRuleSpec, Cluster, Packet, Peer, PodSpec, SUBNET};

pub(crate) fn allows(cluster: &Cluster, packet: &Packet<'_>) -> bool {
    let subnet: Prefix = SUBNET.parse().unwrap();
    let is_internal = packet.port.network == "default" && subnet.contains_ip(packet.peer);
    let verdict = tier(cluster, packet, Tier::Admin)
        .or_else(|| network_policies(cluster, packet))
        .or_else(|| tier(cluster, packet, Tier::Baseline));
    verdict != Some(false) && (is_internal || tier(cluster, packet, Tier::Firewall) != Some(false))
}

/// `None` if the tier leaves the decision to the next.
fn tier(cluster: &Cluster, packet: &Packet<'_>, tier: Tier) -> Option<bool> {
    let mut policies = Vec::from_iter(cluster.admin.values().filter(|policy| policy.tier == tier));
    policies.sort_by_key(|policy| policy.priority);
    let (namespace, pod) = (&packet.pod.namespace, cluster.pods.get(packet.pod));
    for policy in policies {
        if !may_select_namespace(cluster, &policy.namespaces, namespace)
            || pod.is_some_and(|pod| !policy.pods.matches(&pod.labels))
        {
            continue;
        }
        let is_certain = selects_namespace(cluster, &policy.namespaces, namespace)
            && (pod.is_some() || policy.pods.is_empty());
        let rules = match packet.direction {
            Direction::Ingress => &policy.ingress,
            Direction::Egress => &policy.egress,
        };
        for rule in rules {
            let verdict = match (rule.0, cluster.has_tiers, is_certain) {
                (Action::Deny, _, _) | (Action::Pass, true, false) => Some(false),
                (Action::Accept, true, true) => Some(true),
                (Action::Pass, true, true) => None,
                _ => continue,
            };
            if matches(cluster, packet, rule, verdict == Some(false)) {
                return verdict;
            }
        }
    }
    None
}

fn matches(
    cluster: &Cluster,
    packet: &Packet<'_>,
    (_, rule, nodes): &AdminRuleSpec,
    denies: bool,
) -> bool {
    let owner = owner(cluster, packet);
    let destination = match packet.direction {
        Direction::Ingress => cluster.pods.get(packet.pod),
        Direction::Egress => owner.map(|(_, pod)| pod),
    };
    let has_peer = rule.peers.iter().any(|peer| match (peer, owner) {
        (Peer::Pods(Some(namespaces), pods), Some((key, pod))) if denies => {
            may_select_namespace(cluster, namespaces, &key.namespace) && pods.matches(&pod.labels)
        }
        _ => is_peer(cluster, packet, peer, owner),
    });
    let node = cluster.nodes.get(&packet.peer);
    let has_node = node.is_some_and(|labels| nodes.iter().any(|nodes| nodes.matches(labels)));
    let has_port = rule
        .ports
        .iter()
        .any(|port| is_port(packet, port, destination));
    (rule.peers.is_empty() || has_peer || has_node) && (rule.ports.is_empty() || has_port)
}

fn may_select_namespace(cluster: &Cluster, selector: &LabelSelector, name: &str) -> bool {
    let is_by_name = selector
        .match_labels
        .contains_key("kubernetes.io/metadata.name");
    selects_namespace(cluster, selector, name)
        || !(is_by_name || cluster.namespaces.contains_key(name))
}

fn owner<'a>(cluster: &'a Cluster, packet: &Packet<'_>) -> Option<(&'a ObjectKey, &'a PodSpec)> {
    (cluster.pods.iter())
        .filter(|(_, pod)| {
            pod.network == packet.port.network && pod.addresses.contains(&packet.peer)
        })
        .max_by_key(|(key, pod)| (pod.attached_at, *key))
}

/// `None` if no NetworkPolicy isolates the pod.
fn network_policies(cluster: &Cluster, packet: &Packet<'_>) -> Option<bool> {
    let namespace = &packet.pod.namespace;
    let policies = cluster
        .policies
        .iter()
        .filter(|(key, _)| key.namespace == *namespace);
    let Some(pod) = cluster.pods.get(packet.pod) else {
        return (policies.count() > 0).then_some(false);
    };
    let owner = owner(cluster, packet);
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
    (!isolating.is_empty()).then(|| {
        isolating.into_iter().flatten().any(|rule| {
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
