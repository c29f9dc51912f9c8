//! Finds the policies and rules that decide one connection of one pod.
//!
//! Invariant: the result equals that of the rendered ACLs, which the random tests verify.
//! Not here: traffic that no policy blocks (kubelet probes, hairpin).

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{NetworkName, ObjectKey, Prefix};

use crate::peers::{PeerIndex, in_namespace};
use crate::pod::Pod;
use crate::policy::{Policy, PolicyPort, PortMatch, Protocol};
use crate::rows::Direction;

/// A new connection, as seen at a pod's switch port.
#[derive(Debug, Clone, Copy)]
pub struct Connection<'a> {
    /// The pod whose policies apply.
    pub pod: &'a ObjectKey,
    /// The network of its switch port.
    pub network: &'a NetworkName,
    /// Whether the pod accepts or opens the connection.
    pub direction: Direction,
    /// The other end's address. A shorter prefix means an unknown address in it that no pod has.
    pub peer: Prefix,
    /// The protocol.
    pub protocol: Protocol,
    /// The destination port, after load balancing.
    pub port: u16,
}

/// The policies that apply to a connection. A rule is given as its policy and its index.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Decision {
    /// The policies that isolate the pod in this direction.
    pub isolating: Vec<ObjectKey>,
    /// The rules that allow the connection.
    pub allowing: Vec<(ObjectKey, usize)>,
    /// The rules that allow only some of the addresses that the peer may have.
    pub undecided: Vec<(ObjectKey, usize)>,
    /// The rules that allow the peer, but only on other ports.
    pub other_ports: Vec<(ObjectKey, usize)>,
    /// The isolating policies that cannot be translated, with the reason.
    pub invalid: Vec<(ObjectKey, String)>,
}

impl Decision {
    /// Whether the connection is certain to pass.
    #[must_use]
    pub fn allows(&self) -> bool {
        self.isolating.is_empty() || !self.allowing.is_empty()
    }
}

pub(crate) fn decide(
    index: &PeerIndex,
    policies: &BTreeMap<ObjectKey, Arc<Policy>>,
    connection: &Connection<'_>,
) -> Option<Decision> {
    let pod = index.pod(connection.pod)?;
    let address = connection.peer;
    let peer = index.owner(connection.network, address.network());
    let peer = peer.filter(|_| address == Prefix::host(address.network()));
    let mut decision = Decision::default();
    for (key, policy) in in_namespace(policies, &pod.key.namespace) {
        if !policy.selector.matches(&pod.labels) {
            continue;
        }
        let policy = policy.expanded();
        let (rules, server) = match connection.direction {
            Direction::Ingress => (&policy.ingress, Some(&**pod)),
            Direction::Egress => (&policy.egress, peer),
        };
        let Some(rules) = rules else { continue };
        decision.isolating.push(key.clone());
        decision
            .invalid
            .extend(policy.problem.clone().map(|text| (key.clone(), text)));
        for (number, rule) in rules.iter().enumerate() {
            let has_port = rule.ports.is_empty()
                || rule
                    .ports
                    .iter()
                    .any(|port| matches(port, connection, server));
            let has_peer = rule.peers.as_ref().is_none_or(|peers| {
                peers.blocks.iter().any(|block| block.contains(&address))
                    || peer.is_some_and(|pod| peers.pods.iter().any(|p| index.selects(p, pod)))
            });
            let mut blocks = rule.peers.iter().flat_map(|peers| &peers.blocks);
            let list = match (has_peer, has_port) {
                (true, true) => &mut decision.allowing,
                (true, false) => &mut decision.other_ports,
                (false, true) if blocks.any(|block| block.overlaps(&address)) => {
                    &mut decision.undecided
                }
                (false, _) => continue,
            };
            list.push((key.clone(), number));
        }
    }
    Some(decision)
}

fn matches(allowed: &PolicyPort, connection: &Connection<'_>, server: Option<&Pod>) -> bool {
    let Connection { protocol, port, .. } = *connection;
    allowed.protocol == protocol
        && match &allowed.port {
            PortMatch::Any => true,
            PortMatch::Range(first, last) => (*first..=*last).contains(&port),
            PortMatch::Named(name) => {
                server.is_some_and(|pod| pod.port_numbers(protocol, name).any(|n| n == port))
            }
        }
}
