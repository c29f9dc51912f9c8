//! Decides whether this node may announce an address on its link.
//!
//! A node probes before it announces, and leaves the address alone if anything else answers. Its messages carry a
//! [`Claim`]. A former holder that cannot reach the API server learns from that claim that the address has moved.
//! Invariant: only the API server or a newer claim releases a held address. Silence and other devices never do.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use model::Mac;

use crate::neighbor::{CLAIM_LIFETIME, Claim, Heard};

/// This many unanswered probes show that an address is free.
const PROBES: u8 = 3;
const PROBE_INTERVAL: Duration = Duration::from_millis(200);
/// The interval between probes for an address that was in use.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A conflict ends after this much silence, in which the holder sends two more probes.
const CONFLICT_LIFETIME: Duration = Duration::from_secs(12);

/// The node that an EgressIP's status names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Holder {
    /// This node.
    Own,
    /// Another node.
    Other,
    /// None.
    Nobody,
}

/// This node's relation to an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum State {
    /// It is not assigned to this node.
    Standby,
    /// It is assigned, but not known to be free.
    Probing,
    /// This node announces it.
    Held,
    /// This device answers for it.
    InUse(Mac),
    /// Another node has a newer assignment.
    Yielded(Claim),
}

#[derive(Debug)]
struct Entry {
    state: State,
    /// `None` unless the address is assigned to this node.
    claim: Option<Claim>,
    /// The last other node that claimed it. A switch may answer with that MAC address long after the node has failed.
    predecessor: Option<Mac>,
    holder: Holder,
    /// The administrator has declared the address free.
    ignores_devices: bool,
    /// The last device that answered while this node held the address, and when.
    rival: Option<(Mac, Duration)>,
    probes_left: u8,
    due: Duration,
}

impl Entry {
    fn is_foreign(&self, heard: Heard) -> bool {
        heard.claim.is_none() && !self.ignores_devices && self.predecessor != Some(heard.from)
    }

    fn enter(&mut self, state: State, due: Duration) {
        // The predecessor has probed the address until now.
        let is_failover = state == State::Probing && self.predecessor.is_some();
        self.probes_left = if is_failover { 1 } else { PROBES };
        (self.state, self.due) = (state, due);
    }

    fn deadline(&self) -> Option<Duration> {
        (!matches!(self.state, State::Standby | State::Held)).then_some(self.due)
    }
}

/// The state of all addresses on the node's links. Times count from any fixed moment.
#[derive(Debug, Default)]
pub struct Claims(BTreeMap<IpAddr, Entry>);

impl Claims {
    /// Follows the API server. `is_configured`: the link has the address already, as after a restart of the node-agent.
    pub fn assign(
        &mut self,
        address: IpAddr,
        holder: Holder,
        claim: Claim,
        is_configured: bool,
        now: Duration,
    ) {
        let entry = self.0.entry(address).or_insert(Entry {
            state: if is_configured {
                State::Held
            } else {
                State::Standby
            },
            claim: None,
            predecessor: None,
            holder,
            ignores_devices: false,
            rival: None,
            probes_left: 0,
            due: now,
        });
        entry.holder = holder;
        entry.claim = (holder == Holder::Own).then_some(claim);
        match (holder, entry.state) {
            (Holder::Own, State::Standby) => entry.enter(State::Probing, now),
            (Holder::Own, State::Yielded(other)) if !other.supersedes(claim) => {
                entry.enter(State::Probing, now)
            }
            // The cluster-manager unassigns an address that is in use, and waits for this node to find it free.
            (Holder::Own, _) | (Holder::Nobody, State::InUse(_)) => {}
            (Holder::Other | Holder::Nobody, _) => entry.state = State::Standby,
        }
    }

    /// Sets whether answers without a claim are ignored for a known address, as a link with proxy ARP requires.
    pub fn ignore_devices(&mut self, address: IpAddr, ignores: bool) {
        if let Some(entry) = self.0.get_mut(&address) {
            entry.ignores_devices = ignores;
        }
    }

    /// Whether the message shows another device with an address that this node holds.
    #[must_use]
    pub fn is_conflict(&self, heard: Heard) -> bool {
        self.0
            .get(&heard.address)
            .is_some_and(|entry| entry.state == State::Held && entry.is_foreign(heard))
    }

    /// The other device that has recently answered for an address that this node holds.
    #[must_use]
    pub fn rival(&self, address: IpAddr, now: Duration) -> Option<Mac> {
        let entry = self.0.get(&address)?;
        let (mac, heard) = entry.rival.filter(|_| !entry.ignores_devices)?;
        (entry.state == State::Held && now < heard + CONFLICT_LIFETIME).then_some(mac)
    }

    /// Forgets all other addresses.
    pub fn retain(&mut self, is_wanted: impl Fn(&IpAddr) -> bool) {
        self.0.retain(|address, _| is_wanted(address));
    }

    /// Takes in another device's message. Returns whether a state changed.
    pub fn hear(&mut self, heard: Heard, now: Duration) -> bool {
        let Some(entry) = self.0.get_mut(&heard.address) else {
            return false;
        };
        let before = entry.state;
        if let Some(other) = heard.claim {
            entry.predecessor = Some(heard.from);
            let newest = if let State::Yielded(known) = before {
                known
            } else {
                other
            };
            if entry.claim.is_some_and(|own| other.supersedes(own)) && !newest.supersedes(other) {
                entry.enter(State::Yielded(other), now + CLAIM_LIFETIME);
            }
        } else if entry.holder == Holder::Other {
            // A holder that runs an older release announces without a claim.
            entry.predecessor = entry.predecessor.or(Some(heard.from));
        } else if entry.is_foreign(heard) {
            match before {
                State::Probing => entry.enter(State::InUse(heard.from), now + RECHECK_INTERVAL),
                State::InUse(_) => entry.probes_left = PROBES,
                State::Held => entry.rival = Some((heard.from, now)),
                State::Standby | State::Yielded(_) => {}
            }
        }
        entry.state != before
    }

    /// When to call [`Self::advance`].
    #[must_use]
    pub fn deadline(&self) -> Option<Duration> {
        self.0.values().filter_map(Entry::deadline).min()
    }

    /// Returns the probes to send now. All received messages must have been passed to [`Self::hear`].
    pub fn advance(&mut self, now: Duration) -> Vec<(IpAddr, Option<Claim>)> {
        let mut probes = Vec::new();
        for (address, entry) in &mut self.0 {
            if entry.deadline().is_none_or(|due| now < due) {
                continue;
            }
            if matches!(entry.state, State::Yielded(_)) {
                entry.predecessor = None;
                entry.enter(State::Probing, now);
            }
            let Some(left) = entry.probes_left.checked_sub(1) else {
                entry.state = entry.claim.map_or(State::Standby, |_| State::Held);
                continue;
            };
            let interval = if entry.state == State::Probing {
                PROBE_INTERVAL
            } else {
                RECHECK_INTERVAL
            };
            (entry.probes_left, entry.due) = (left, now + interval);
            probes.push((*address, entry.claim));
        }
        probes
    }

    /// Records that a probe could not be sent, so its silence means nothing.
    pub fn unsent(&mut self, address: IpAddr) {
        if let Some(entry) = self.0.get_mut(&address) {
            entry.probes_left = PROBES;
        }
    }

    /// The state of each address.
    #[must_use]
    pub fn states(&self) -> BTreeMap<IpAddr, State> {
        self.0
            .iter()
            .map(|(address, entry)| (*address, entry.state))
            .collect()
    }

    /// The addresses to announce.
    pub fn held(&self) -> impl Iterator<Item = (IpAddr, Claim)> {
        let held = self
            .0
            .iter()
            .filter(|(_, entry)| entry.state == State::Held);
        held.filter_map(|(address, entry)| Some((*address, entry.claim?)))
    }
}
