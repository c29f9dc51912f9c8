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
/// An earlier result is withdrawn after this many unanswered probes of the node's own router.
const ROUTER_MISSES: usize = 30;
/// The sequence number of those probes. The probes of peers start at 1.
const ROUTER_SEQUENCE: u64 = 0;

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

/// What a round means for the condition `TunnelsUp`.
#[derive(Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Round {
    /// The previous result stays.
    Pending,
    /// The node's own router has not answered for a long time, so nothing is known about the tunnels.
    RouterSilent,
    /// There is no other node.
    NoPeers,
    /// A pass over all peers has ended, and these do not answer.
    Lost(BTreeSet<NodeName>),
}

/// Probes the node's own router until it answers, and then the peers. Before that, OVN has not applied the network.
#[derive(Debug, Default)]
pub struct Rounds {
    tunnels: Tunnels,
    router_probes: usize,
    /// The rounds since the router first answered.
    count: usize,
}

impl Rounds {
    /// The nodes that have answered, and are not lost.
    #[must_use]
    pub fn answering(&self) -> BTreeSet<NodeName> {
        let peers = self.tunnels.peers.iter();
        let peers = peers.filter(|(_, peer)| peer.phase == Phase::Answered && !peer.is_lost());
        peers.map(|(node, _)| node.clone()).collect()
    }

    /// Like [`Tunnels::advance`]. It returns the lost nodes once for each pass over all peers, which limits API writes.
    pub fn advance(
        &mut self,
        router: IpAddr,
        peers: &BTreeMap<NodeName, IpAddr>,
        mut replies: BTreeSet<u64>,
        mut send: impl FnMut(IpAddr, u64) -> bool,
    ) -> Round {
        if !replies.remove(&ROUTER_SEQUENCE) && self.count == 0 {
            send(router, ROUTER_SEQUENCE);
            self.router_probes = self.router_probes.saturating_add(1);
            return if self.router_probes > ROUTER_MISSES {
                Round::RouterSilent
            } else {
                Round::Pending
            };
        }
        self.tunnels.advance(peers, &replies, send);
        self.count = self.count.saturating_add(1);
        if peers.is_empty() {
            Round::NoPeers
        } else if self.count.is_multiple_of(peers.len().div_ceil(BATCH)) {
            self.tunnels.lost().map_or(Round::Pending, Round::Lost)
        } else {
            Round::Pending
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROUTER: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 1, 0, 1));

    /// The results of `count` rounds. A probe is answered in the next round if `answers` accepts its address.
    fn results(
        (rounds, replies): &mut (Rounds, BTreeSet<u64>),
        nodes: u8,
        count: usize,
        answers: fn(IpAddr) -> bool,
    ) -> Vec<Round> {
        let peer = |n: u8| (format!("n{n}").as_str().into(), IpAddr::from([10, 0, n, 1]));
        let peers = BTreeMap::from_iter((0..nodes).map(peer));
        let round = |_| {
            let answered = std::mem::take(replies);
            rounds.advance(ROUTER, &peers, answered, |address, sequence| {
                replies.extend(answers(address).then_some(sequence));
                true
            })
        };
        (0..count).map(round).collect()
    }

    #[test]
    fn a_silent_router_withdraws_the_result_and_blames_no_peer() {
        let mut state = Default::default();
        let waiting = results(&mut state, 2, ROUTER_MISSES, |_| false);
        assert!(waiting.iter().all(|round| *round == Round::Pending));
        assert_eq!(results(&mut state, 2, 1, |_| false), [Round::RouterSilent]);
        let up = Round::Lost(BTreeSet::new());
        assert_eq!(
            results(&mut state, 2, 3, |_| true),
            [Round::RouterSilent, Round::Pending, up]
        );
    }

    #[test]
    fn a_result_is_withdrawn_when_the_last_peer_leaves() {
        let mut state = Default::default();
        let lost = Round::Lost(BTreeSet::from([NodeName::from("n0")]));
        let silent = results(&mut state, 1, 6, |address| address == ROUTER);
        assert_eq!(silent.last(), Some(&lost));
        assert_eq!(results(&mut state, 0, 1, |_| true), [Round::NoPeers]);
    }

    #[test]
    fn a_large_cluster_has_one_result_for_each_pass() {
        let mut state = Default::default();
        results(&mut state, 250, 4, |_| true);
        let rounds = results(&mut state, 250, 9, |_| true);
        let reports = rounds.iter().filter(|round| **round != Round::Pending);
        assert_eq!(reports.count(), 3);
    }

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
