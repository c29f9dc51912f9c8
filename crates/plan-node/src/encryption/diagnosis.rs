//! Explains why WireGuard carries nothing to a node. The protocol itself answers neither a wrong key nor a closed port.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use model::{Cause, NodeName};

use super::Site;
use super::steps::Sessions;

/// A peer answers within 10 s, and repeats a handshake every 5 s.
const PATIENCE: Duration = Duration::from_secs(20);
/// More than the keepalives of that time, which get no answer.
const KEEPALIVES: u64 = 128;

/// A peer's counters when they last looked right, and the time of that.
#[derive(Debug, Clone, Copy)]
struct Seen {
    received: u64,
    sent: u64,
    at: Duration,
}

/// Remembers since when each node has been silent.
#[derive(Debug, Default)]
pub struct History(BTreeMap<NodeName, Seen>);

/// What is wrong between this node and another.
pub type Fault = (NodeName, Cause, String);

impl History {
    /// The nodes that have not answered for a while. `now` must not decrease.
    pub fn silent(&mut self, site: &Site, sessions: &Sessions, now: Duration) -> Vec<NodeName> {
        // A node that has not been asked to encrypt yet is not at fault.
        let expected = |name: &NodeName| {
            site.members
                .get(name)
                .is_some_and(|member| member.state.is_wanted || !member.state.keys.is_empty())
        };
        self.0.retain(|name, _| expected(name));
        let mut silent = Vec::new();
        for (name, member) in site.members.iter().filter(|(name, _)| expected(name)) {
            let newest = sessions
                .keys()
                .rev()
                .find_map(|generation| member.on(*generation, sessions));
            let (received, sent) = newest.map_or((0, 0), |peer| (peer.received, peer.sent));
            let current = Seen {
                received,
                sent,
                at: now,
            };
            let seen = self.0.entry(name.clone()).or_insert(current);
            // The counters start again with a new key.
            if received < seen.received {
                (seen.received, seen.sent) = (received, sent);
            }
            let is_answered =
                received != seen.received || sent.saturating_sub(seen.sent) <= KEEPALIVES;
            if newest.is_some_and(|peer| peer.has_session() && is_answered) {
                let sent = if received == seen.received {
                    seen.sent
                } else {
                    sent
                };
                *seen = Seen { sent, ..current };
            } else if now.saturating_sub(seen.at) >= PATIENCE {
                silent.push(name.clone());
            }
        }
        silent
    }

    /// The fault of a silent node. `is_heard` tells whether handshakes have recently arrived from an address.
    #[must_use]
    pub fn fault(
        &self,
        site: &Site,
        sessions: &Sessions,
        name: NodeName,
        is_heard: impl Fn(IpAddr) -> bool,
    ) -> Fault {
        let member = site.members.get(&name).cloned().unwrap_or_default();
        let newest = sessions
            .keys()
            .rev()
            .find_map(|own| Some((own.port(), member.on(*own, sessions)?)));
        let Some((port, peer)) = newest else {
            let why = "it has published no WireGuard key; check its node-agent".to_owned();
            return (name, Cause::WireGuardNoHandshake, why);
        };
        let has_valid_packets = self
            .0
            .get(&name)
            .is_some_and(|seen| seen.received != peer.received);
        let (cause, why) = if has_valid_packets {
            (
                Cause::WireGuardPortBlocked,
                format!("its handshakes arrive, but the answers to its UDP port {port} do not"),
            )
        } else if member.hosts.iter().any(|ip| is_heard(*ip)) {
            (
                Cause::WireGuardWrongKey,
                "its handshakes arrive, but one of the two nodes has a wrong key of the other"
                    .to_owned(),
            )
        } else {
            (
                Cause::WireGuardPortBlocked,
                format!(
                    "UDP port {port} is blocked in one or both directions, or that node is down"
                ),
            )
        };
        let older = member
            .generation(sessions)
            .filter(|used| used.port() != port);
        let note = older.map_or("", |_| "; this affects only the new keys of a rotation");
        (name, cause, why + note)
    }
}

#[cfg(test)]
mod tests {
    use model::encryption::Generation;

    use super::super::Member;
    use super::*;

    #[test]
    fn a_silent_node_is_explained_by_what_arrives_from_it() {
        let (mut site, mut member, name) =
            (Site::default(), Member::default(), NodeName::from("n2"));
        member.state.keys.insert(Generation(0), [2; 32]);
        member.hosts.insert([192, 0, 2, 2].into());
        site.members.insert(name.clone(), member);
        let mut sessions = Sessions::from([(Generation(0), site.peers(Generation(0)))]);
        let mut history = History::default();
        assert_eq!(history.silent(&site, &sessions, Duration::ZERO), []);
        assert_eq!(
            history.silent(&site, &sessions, PATIENCE),
            std::slice::from_ref(&name)
        );
        let cause = |sessions: &Sessions, is_heard| {
            history.fault(&site, sessions, name.clone(), |_| is_heard).1
        };
        assert_eq!(cause(&sessions, false), Cause::WireGuardPortBlocked);
        assert_eq!(cause(&sessions, true), Cause::WireGuardWrongKey);
        assert_eq!(cause(&Sessions::new(), false), Cause::WireGuardNoHandshake);
        let mut change = |received, sent, seconds| {
            let peer = sessions
                .get_mut(&Generation(0))
                .unwrap()
                .get_mut(&[2; 32])
                .unwrap();
            (peer.handshake_age, peer.received, peer.sent) = (Some(Duration::ZERO), received, sent);
            history
                .silent(&site, &sessions, Duration::from_secs(seconds))
                .len()
        };
        // A session, only keepalives, and then data without any answer.
        assert_eq!(
            [
                change(92, 148, 30),
                change(92, 212, 90),
                change(92, 9000, 100),
                change(92, 9900, 110)
            ],
            [0, 0, 0, 1]
        );
        // A new key, for which no valid packet has arrived.
        assert_eq!(change(0, 9900, 115), 0);
        sessions = Sessions::from([(Generation(0), site.peers(Generation(0)))]);
        let (_, cause, _) = history.fault(&site, &sessions, name, |_| true);
        assert_eq!(cause, Cause::WireGuardWrongKey);
    }
}
