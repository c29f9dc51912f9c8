//! What was heard of the kernel and not yet looked at.
//! In: changes, as the subscription tells them. Out: all of them at once, to the next pass.
//! Invariant: before the first event, and after a loss, everything has to be read. Not here: reading it.

use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use model::Prefix;
use model::route::{Hints, TableId};
use netlink::Change;

use super::now;

/// What was heard of the kernel since the last pass; filled by whoever follows its events.
#[derive(Debug, Default)]
pub struct EventBuffer {
    pending: Mutex<PendingEvents>,
    /// The table and subnets in which non-BGP routes matter.
    watched: Mutex<Option<(TableId, Vec<Prefix>)>>,
}

#[derive(Debug)]
pub(super) struct PendingEvents {
    pub(super) hints: Hints,
    pub(super) links: bool,
    pub(super) lost: bool,
    /// When the first of it was heard.
    pub(super) since: Option<Instant>,
}

impl Default for PendingEvents {
    /// Before the first event everything has to be read.
    fn default() -> Self {
        Self {
            hints: Hints::Dump,
            links: true,
            lost: false,
            since: None,
        }
    }
}

impl EventBuffer {
    fn with<T>(&self, f: impl FnOnce(&mut PendingEvents) -> T) -> T {
        f(&mut self.pending.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// From now on, a change to a non-BGP route inside these subnets asks for a dump.
    pub(super) fn watch_foreign_routes(&self, watched: Option<(TableId, Vec<Prefix>)>) {
        *self.watched.lock().unwrap_or_else(PoisonError::into_inner) = watched;
    }

    fn is_watched(&self, change: &Change) -> bool {
        let watched = self.watched.lock().unwrap_or_else(PoisonError::into_inner);
        watched.as_ref().is_some_and(|(table, subnets)| {
            let mut changed = change.other_destinations.iter();
            changed.any(|(of, to)| of == table && subnets.iter().any(|net| net.contains(to)))
        })
    }

    /// Takes notice of a change, of which `hints` are the ones that this import follows. Returns whether it has to look.
    pub fn note(&self, change: &Change, hints: Hints) -> bool {
        // Such events are rare, and a dump also shows what they did to BGP's routes.
        let hints = if self.is_watched(change) {
            Hints::Dump
        } else {
            hints
        };
        let matters = change.links || change.lost || hints != Hints::default();
        if matters {
            self.with(|pending| {
                pending.links |= change.links || change.lost;
                pending.lost |= change.lost;
                pending.hints.extend(hints);
                pending.since.get_or_insert_with(now);
            });
        }
        matters
    }

    /// Everything has to be read again, links included: a subscription is new, or was lost.
    pub fn note_everything(&self) {
        self.with(|pending| {
            pending.hints = Hints::Dump;
            pending.links = true;
        });
    }

    pub(super) fn take(&self) -> PendingEvents {
        self.with(|pending| {
            let nothing = PendingEvents {
                hints: Hints::default(),
                links: false,
                lost: false,
                since: None,
            };
            std::mem::replace(pending, nothing)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_non_bgp_route_inside_the_watched_subnets_asks_for_a_dump() {
        let buffer = EventBuffer::default();
        drop(buffer.take());
        let note = |table, to: &str| {
            let change = Change {
                other_destinations: vec![(table, to.parse().unwrap())],
                ..Change::default()
            };
            buffer.note(&change, Hints::default())
        };
        assert!(!note(254, "10.128.2.7/32"));
        buffer.watch_foreign_routes(Some((254, vec!["10.128.0.0/14".parse().unwrap()])));
        assert!(!note(254, "192.0.2.0/24") && !note(7, "10.128.2.7/32"));
        assert_eq!(buffer.take().hints, Hints::default());
        assert!(note(254, "10.128.2.7/32"));
        assert_eq!(buffer.take().hints, Hints::Dump);
    }
}
