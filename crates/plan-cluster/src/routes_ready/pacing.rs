//! Limits a round of writes to one for each network, although several objects may cover a network.
//! In: the objects whose condition is out of date. Out: those to write now. Invariant: no object waits indefinitely.
//! Not here: the time between rounds.

use std::collections::BTreeSet;

use super::{Object, Targets};

/// Remembers the objects that wait.
#[derive(Debug, Default)]
pub struct Turns {
    /// The longest wait comes first.
    waiting: Vec<Object>,
}

impl Turns {
    /// The objects to write in this round. Each write counts for one of the networks that the object covers.
    pub fn next(&mut self, mut outdated: BTreeSet<Object>, targets: &Targets) -> Vec<Object> {
        let mut order = std::mem::take(&mut self.waiting);
        order.retain(|object| outdated.remove(object));
        order.extend(outdated);
        let mut used = BTreeSet::new();
        let (now, later) = order.into_iter().partition(|object| {
            let networks = targets.objects.get(object);
            networks.is_none_or(|all| all.iter().any(|network| used.insert(network)))
        });
        self.waiting = later;
        now
    }

    /// Whether another round is needed.
    #[must_use]
    pub fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }
}
