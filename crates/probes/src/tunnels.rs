//! Schedules the probes of the Geneve tunnels, and decides which are down.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::NodeName;

/// A tunnel is down after this many unanswered probes in a row.
const MISSES: u8 = 4;
/// The same for a node that has joined and never answered, because it is still building its networks.
const JOINING_MISSES: u8 = 90;
/// The most probes of one round. Their replies must fit into a socket's buffer.
pub const BATCH: usize = 100;

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// It was a target from the first round on, and has not answered.
    #[default]
    Starting,
    /// It became a target later, and has not answered.
    Joining,
    Answered,
}

#[derive(Debug, Default)]
struct Peer {
    /// The sequence number of its last probe.
    sequence: u64,
    is_awaited: bool,
    misses: u8,
    phase: Phase,
}

impl Peer {
    fn is_lost(&self) -> bool {
        match self.phase {
            Phase::Starting | Phase::Answered => self.misses >= MISSES,
            Phase::Joining => self.misses >= JOINING_MISSES,
        }
    }
}

/// The results of the probes.
#[derive(Debug, Default)]
pub struct Tunnels {
    peers: BTreeMap<NodeName, Peer>,
    sequence: u64,
    has_begun: bool,
}

impl Tunnels {
    /// Ends a round with the sequence numbers of its replies, and starts the next. `send` returns whether it sent the probe.
    pub fn advance(
        &mut self,
        targets: &BTreeMap<NodeName, IpAddr>,
        replies: &BTreeSet<u64>,
        mut send: impl FnMut(IpAddr, u64) -> bool,
    ) {
        let phase = if std::mem::replace(&mut self.has_begun, true) {
            Phase::Joining
        } else {
            Phase::Starting
        };
        self.peers.retain(|node, _| targets.contains_key(node));
        for node in targets.keys() {
            let new = || Peer {
                phase,
                ..Peer::default()
            };
            let peer = self.peers.entry(node.clone()).or_insert_with(new);
            if replies.contains(&peer.sequence) {
                (peer.misses, peer.phase) = (0, Phase::Answered);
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
    }

    /// The nodes that do not answer. `None` until all targets of the first round have a result.
    #[must_use]
    pub fn lost(&self) -> Option<BTreeSet<NodeName>> {
        let is_pending = |peer: &Peer| peer.phase == Phase::Starting && !peer.is_lost();
        let lost = self.peers.iter().filter(|(_, peer)| peer.is_lost());
        (self.has_begun && !self.peers.values().any(is_pending))
            .then(|| lost.map(|(node, _)| node.clone()).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Rounds in which the targets below `answering` reply.
    fn run(tunnels: &mut Tunnels, nodes: u8, answering: u8, rounds: u8) -> Option<usize> {
        let target = |n: u8| (format!("n{n}").as_str().into(), IpAddr::from([10, 0, n, 1]));
        let targets = BTreeMap::from_iter((0..nodes).map(target));
        let answers = targets
            .iter()
            .filter(|(_, address)| **address < target(answering).1);
        let answers = Vec::from_iter(answers.map(|(node, _)| node));
        for _ in 0..rounds {
            let peers = answers.iter().filter_map(|node| tunnels.peers.get(*node));
            let replies = peers.map(|peer| peer.sequence).filter(|sent| *sent > 0);
            let replies = replies.collect();
            tunnels.advance(&targets, &replies, |_, _| true);
        }
        tunnels.lost().map(|lost| lost.len())
    }

    #[test]
    fn a_tunnel_is_down_from_the_fourth_lost_probe_until_a_reply() {
        let mut tunnels = Tunnels::default();
        assert_eq!(run(&mut tunnels, 2, 1, MISSES), None);
        assert_eq!(run(&mut tunnels, 2, 1, 1), Some(1));
        assert_eq!(run(&mut tunnels, 2, 2, 1), Some(0));
        assert_eq!(run(&mut tunnels, 2, 0, MISSES - 1), Some(0));
        assert_eq!(run(&mut tunnels, 2, 0, 1), Some(2));
    }

    #[test]
    fn there_is_a_result_as_soon_as_every_target_has_answered() {
        assert_eq!(run(&mut Tunnels::default(), 100, 100, 2), Some(0));
        assert_eq!(run(&mut Tunnels::default(), 101, 101, 2), None);
        assert_eq!(run(&mut Tunnels::default(), 101, 101, 3), Some(0));
    }

    #[test]
    fn a_probe_that_was_not_sent_is_not_lost() {
        let targets = BTreeMap::from([(NodeName::from("n2"), IpAddr::from([10, 128, 2, 1]))]);
        let mut tunnels = Tunnels::default();
        for _ in 0..=2 * MISSES {
            tunnels.advance(&targets, &BTreeSet::new(), |_, _| false);
        }
        assert_eq!(tunnels.lost(), None);
    }

    #[test]
    fn a_joining_node_has_more_time_for_its_first_reply() {
        let mut tunnels = Tunnels::default();
        assert_eq!(run(&mut tunnels, 1, 1, 2), Some(0));
        assert_eq!(run(&mut tunnels, 2, 1, JOINING_MISSES), Some(0));
        assert_eq!(run(&mut tunnels, 2, 1, 1), Some(1));
        assert_eq!(run(&mut tunnels, 2, 2, 1), Some(0));
        assert_eq!(run(&mut tunnels, 2, 1, MISSES), Some(1));
    }
}
