//! Decides which tunnels an egress node probes, and which are down. No-overlay networks have their own probes.
//!
//! A probe is an echo request from the management port to a peer's cluster router, which answers without its node-agent.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::names::management_device;
use model::path::probe_target;
use model::{Family, Mac, NodeName};
use plan_node::NetworkView;

/// A tunnel is down after this many unanswered probes in a row.
const MISSES: u8 = 4;
/// The most probes of one round. Their replies must fit into a socket's buffer.
const BATCH: usize = 100;

/// The addresses of the probes.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Targets {
    /// The management port.
    pub device: String,
    /// Its address.
    pub source: IpAddr,
    /// The next hop.
    pub router: Mac,
    /// The address that answers for each node.
    pub peers: BTreeMap<NodeName, IpAddr>,
}

impl Targets {
    /// `None` unless this is the default network and its transport is Geneve.
    pub(crate) fn of(view: NetworkView<'_>) -> Option<Self> {
        if !view.name().is_default() || !view.is_overlay() {
            return None;
        }
        // IPv4 sorts first.
        let source = view.management().iter().map(|own| own.ip).min()?;
        let router = view.subnet_gateways().iter().map(|own| own.ip).min()?;
        let remote = view.share.remote_subnets.iter().filter(|(subnet, node)| {
            subnet.family() == Family::of(source) && view.node.remotes.contains_key(node)
        });
        Some(Self {
            device: management_device(view.share.network.id),
            source,
            router: Mac::of_ip(router),
            peers: remote
                .filter_map(|(subnet, node)| Some((node.clone(), probe_target(*subnet)?)))
                .collect(),
        })
    }
}

#[derive(Debug, Default)]
struct Peer {
    /// The sequence number of its last probe.
    sequence: u64,
    is_awaited: bool,
    misses: u8,
}

/// The results of the probes.
#[derive(Debug, Default)]
pub struct Tunnels {
    peers: BTreeMap<NodeName, Peer>,
    sequence: u64,
    rounds: u8,
}

impl Tunnels {
    /// Ends a round with the sequence numbers of its replies, and starts the next. `send` returns whether it sent the probe.
    pub fn advance(
        &mut self,
        targets: &BTreeMap<NodeName, IpAddr>,
        replies: &BTreeSet<u64>,
        mut send: impl FnMut(IpAddr, u64) -> bool,
    ) {
        self.peers.retain(|node, _| targets.contains_key(node));
        for node in targets.keys() {
            let peer = self.peers.entry(node.clone()).or_default();
            if replies.contains(&peer.sequence) {
                peer.misses = 0;
            } else if peer.is_awaited {
                peer.misses = peer.misses.saturating_add(1);
            }
            peer.is_awaited = false;
        }
        let mut due = Vec::from_iter(self.peers.values_mut().zip(targets.values()));
        due.sort_by_key(|(peer, _)| peer.sequence);
        for (peer, address) in due.into_iter().take(BATCH) {
            self.sequence += 1;
            (peer.sequence, peer.is_awaited) = (self.sequence, send(*address, self.sequence));
        }
        self.rounds = self.rounds.saturating_add(1);
    }

    /// The nodes that do not answer. `None` during the first rounds.
    #[must_use]
    pub fn lost(&self) -> Option<BTreeSet<NodeName>> {
        let lost = self.peers.iter().filter(|(_, peer)| peer.misses >= MISSES);
        (self.rounds > MISSES).then(|| lost.map(|(node, _)| node.clone()).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tunnel_is_down_from_the_fourth_lost_probe_until_a_reply() {
        let targets = BTreeMap::from([(NodeName::from("n2"), IpAddr::from([10, 128, 2, 1]))]);
        for is_sent in [true, false] {
            let mut tunnels = Tunnels::default();
            for _ in 0..=MISSES {
                assert_eq!(tunnels.lost(), None);
                tunnels.advance(&targets, &BTreeSet::new(), |_, _| is_sent);
            }
            assert_eq!(tunnels.lost().unwrap().len(), usize::from(is_sent));
            tunnels.advance(&targets, &[5].into(), |_, _| is_sent);
            assert_eq!(tunnels.lost(), Some(BTreeSet::new()));
        }
    }
}
