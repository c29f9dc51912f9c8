//! Draws the faults of one step, and injects and repairs them.

use std::fmt;
use std::time::Duration;

use anyhow::Result;
use fastrand::Rng;

use crate::failover::path_faults::Fault as PathFault;
use crate::faults::catalog::FAULTS;
use crate::faults::inject::{Action, Target};

type Fault = (&'static str, &'static [Action]);

/// Events that the catalog lacks, because they have no diagnosis of their own.
const EVENTS: [Fault; 4] = [
    ("node-joins", &[Action::Join]),
    ("agent-killed", &[Action::Kill(&["node-agent"])]),
    ("controller-killed", &[Action::Kill(&["ovn-controller"])]),
    ("bgpd-killed", &[Action::Kill(&["bgpd"])]),
];

/// Faults on different nodes.
pub(super) struct Step<'a> {
    faults: Vec<(Target<'a>, Fault)>,
    pub(super) duration: Duration,
}

impl<'a> Step<'a> {
    pub(super) fn draw(rng: &mut Rng, targets: &[Target<'a>]) -> Self {
        let mut targets = targets.to_vec();
        rng.shuffle(&mut targets);
        Self {
            faults: targets.into_iter().zip(draw_faults(rng)).collect(),
            duration: Duration::from_secs(rng.u64(3..15)),
        }
    }

    /// Repairs whatever was injected, also after an error.
    pub(super) fn run(&self) -> Result<()> {
        let mut injected = Vec::new();
        let mut actions = self.faults.iter().flat_map(|(target, (_, actions))| {
            actions.iter().map(move |action| (*target, *action))
        });
        let mut result = actions.try_for_each(|(target, action)| {
            injected.push((target, action));
            target.inject(action)
        });
        std::thread::sleep(self.duration);
        for (target, action) in injected {
            result = result.and(target.repair(action));
        }
        result
    }
}

impl fmt::Display for Step<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (target, (name, _)) in &self.faults {
            write!(out, "{name} on {}, ", target.node.name)?;
        }
        write!(out, "{} s", self.duration.as_secs())
    }
}

fn draw_faults(rng: &mut Rng) -> Vec<Fault> {
    let catalog = FAULTS.iter().map(|fault| (fault.name, fault.actions));
    let mut all: Vec<Fault> = catalog.chain(EVENTS).chain(EVENTS).collect();
    rng.shuffle(&mut all);
    all.dedup_by(|a, b| shared_object(*a).is_some_and(|object| shared_object(*b) == Some(object)));
    all.truncate(rng.usize(1..=2));
    all
}

/// What a fault changes outside its node. Two faults cannot use it at the same time.
fn shared_object((_, actions): Fault) -> Option<&'static str> {
    actions.iter().find_map(|action| {
        let filters = matches!(
            action,
            Action::BlockBgp
                | Action::BlockBfd
                | Action::BlockPeer
                | Action::BlockGeneve
                | Action::Path(PathFault::PodSources)
        );
        filters
            .then_some("underlay filter")
            .or(matches!(action, Action::Join).then_some("new node"))
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn all_faults_are_drawn_but_never_two_that_share_an_object() {
        let (mut rng, mut paired) = (Rng::with_seed(1), BTreeSet::new());
        for _ in 0..2000 {
            if let [a, b] = draw_faults(&mut rng).as_slice() {
                assert!(shared_object(*a).is_none() || shared_object(*a) != shared_object(*b));
                paired.insert(b.0);
            }
        }
        assert_eq!(paired.len(), FAULTS.len() + EVENTS.len());
    }
}
