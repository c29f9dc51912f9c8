//! Decides how far a node may go, from what all nodes have published. No node leads.
//!
//! A node sends encrypted packets only if all nodes can receive them, and drops others only if all nodes encrypt. Turning
//! encryption off reverses that. During a rotation, each pair of nodes moves to the new devices once those have a session.

use std::collections::BTreeMap;

use model::encryption::{Generation, Peer, Peers, State, Step};

use super::{Member, Site};

/// The peers that each of the node's devices has in the kernel.
pub type Sessions = BTreeMap<Generation, Peers>;

impl Member {
    /// What a device knows of this node.
    #[must_use]
    pub fn on<'a>(&self, generation: Generation, sessions: &'a Sessions) -> Option<&'a Peer> {
        sessions
            .get(&generation)?
            .get(self.state.keys.get(&generation)?)
    }

    /// The generation to send with: the newest that has had a handshake, or else the oldest that both nodes have.
    #[must_use]
    pub fn generation(&self, sessions: &Sessions) -> Option<Generation> {
        let mut common = sessions
            .keys()
            .filter_map(|own| Some((*own, self.on(*own, sessions)?)));
        let working = common
            .clone()
            .rfind(|(_, peer)| peer.handshake_age.is_some());
        working
            .or_else(|| common.next())
            .map(|(generation, _)| generation)
    }
}

impl Site {
    /// The step that the node must be at.
    #[must_use]
    pub fn step(&self, sessions: &Sessions) -> Step {
        let (own, others) = (self.state.step, || self.members.values());
        let highest = others()
            .map(|member| member.state.step)
            .max()
            .unwrap_or_default();
        if !self.is_wanted {
            // A node steps down only once per pass, so that the others see its guard go before its devices.
            let keeps_devices =
                own >= Step::Sending || own == Step::Prepared && highest == Step::Sending;
            // One Node's stale annotation must not involve a cluster that does not encrypt.
            let takes_part =
                own > Step::Off || others().all(|member| member.state.step >= Step::Sending);
            return match (highest == Step::Guarded && takes_part, keeps_devices) {
                (true, _) => Step::Sending,
                (false, true) => Step::Prepared,
                (false, false) => Step::Off,
            };
        }
        let all_at =
            |step| others().all(|member| member.state.is_wanted && member.state.step >= step);
        let has_session = |member: &Member| {
            let peer = member
                .generation(sessions)
                .and_then(|generation| member.on(generation, sessions));
            peer.is_some_and(Peer::has_session)
        };
        if own.max(highest) == Step::Guarded || own == Step::Sending && all_at(Step::Sending) {
            Step::Guarded
        } else if all_at(Step::Prepared)
            && (own == Step::Sending || own == Step::Prepared && others().all(has_session))
        {
            Step::Sending
        } else {
            Step::Prepared
        }
    }

    /// The generations that need a device, oldest first, and whether the newest answers the node's own request for a rotation.
    #[must_use]
    pub fn generations(&self) -> (Vec<Generation>, bool) {
        let all = self
            .members
            .values()
            .map(|member| &member.state)
            .chain([&self.state]);
        let active = all.filter(|state| !state.keys.is_empty());
        let newest = active
            .clone()
            .flat_map(|state| state.keys.keys())
            .max()
            .copied()
            .unwrap_or_default();
        let previous = Generation(newest.0.saturating_sub(1));
        if active.clone().any(|state| state.sends < newest) {
            return (vec![previous, newest], false);
        }
        // A device is reused only after all nodes have deleted it.
        let is_idle =
            active.clone().all(|state| state.keys.len() == 1) && !self.state.keys.is_empty();
        let is_asked = self.rotation.is_some() && self.rotation != self.state.rotated;
        match newest.0.checked_add(1).filter(|_| is_idle && is_asked) {
            Some(next) => (vec![newest, Generation(next)], true),
            None => (vec![newest], false),
        }
    }

    /// What to publish once the kernel is at `step`, and routes by `sessions`. The caller adds the keys.
    #[must_use]
    pub fn completed(&self, step: Step, sessions: &Sessions) -> State {
        let mut state = State::default();
        (state.is_wanted, state.step) = (self.is_wanted, step);
        if step > Step::Off {
            let used = self
                .members
                .values()
                .filter_map(|member| member.generation(sessions));
            let oldest = used.min().or(sessions.keys().next_back().copied());
            state.sends = oldest.unwrap_or_default().max(self.state.sends);
            // The first key is new anyway.
            let (needed, is_asked) = self.generations();
            let is_answered = is_asked && needed.iter().all(|own| sessions.contains_key(own))
                || self.state.step == Step::Off;
            state.rotated.clone_from(if is_answered {
                &self.rotation
            } else {
                &self.state.rotated
            });
        }
        state
    }
}

#[cfg(test)]
mod tests;
