//! Decides which end of a failing pair is at fault.
//! In: symptoms of one kind, and how many peers each node has. Out: the nodes at fault, pairs, and the remainder.
//! Invariant: a node is blamed only if it fails with clearly more of its peers than the other end does.
//! Not here: messages.

use std::collections::{BTreeMap, BTreeSet};

use super::symptoms::Symptom;

/// The symptoms of one kind, by who is at fault.
#[derive(Debug, Default)]
pub(super) struct Blame<'a> {
    pub(super) nodes: BTreeMap<&'a str, Vec<Symptom<'a>>>,
    /// Two nodes that fail only with each other.
    pub(super) pairs: Vec<Symptom<'a>>,
    /// Nodes that fail with each other alike, as under a cluster-wide fault.
    pub(super) widespread: Vec<Symptom<'a>>,
}

/// With how many of its peers a node fails.
#[derive(Debug, Clone, Copy)]
struct Share {
    failing: usize,
    peers: usize,
}

impl Share {
    /// Shares are compared first, because a route reflector has more failing peers than any of its faulty clients.
    fn outweighs(self, other: Self) -> bool {
        let own = self.failing.saturating_mul(other.peers);
        let others = other.failing.saturating_mul(self.peers);
        let is_pattern = self.failing > 1 || self.failing == self.peers;
        is_pattern
            && (is_clearly_more(own, others)
                || (!is_clearly_more(others, own) && is_clearly_more(self.failing, other.failing)))
    }
}

/// The margin of a quarter absorbs estimates, and reports that arrive at different times.
fn is_clearly_more(a: usize, b: usize) -> bool {
    a > b && a.saturating_mul(4) >= b.saturating_mul(5)
}

/// The number of distinct peers of each end.
pub(super) fn degrees<'a>(
    pairs: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> BTreeMap<&'a str, usize> {
    let pairs = pairs.into_iter().map(|(a, b)| (a.min(b), a.max(b)));
    let mut degrees = BTreeMap::new();
    for end in pairs
        .collect::<BTreeSet<_>>()
        .into_iter()
        .flat_map(|(a, b)| [a, b])
    {
        *degrees.entry(end).or_default() += 1;
    }
    degrees
}

/// `peers` is the number of a node's peers, and `extent` the number that fail if the node could not list them all.
/// Explained symptoms count towards a node's share, but cause no blame by themselves.
pub(super) fn blame<'a>(
    symptoms: &[Symptom<'a>],
    is_explained: impl Fn(&Symptom<'a>) -> bool,
    peers: impl Fn(&'a str) -> usize,
    extent: impl Fn(&'a str) -> Option<usize>,
) -> Blame<'a> {
    let listed = degrees(symptoms.iter().map(Symptom::pair));
    let share = |end: &'a str| {
        let peers = peers(end).max(1);
        let failing = listed.get(end).copied().max(extent(end)).unwrap_or(0);
        let failing = failing.min(peers);
        Share { failing, peers }
    };
    let mut blame = Blame::default();
    for (a, b) in symptoms.iter().map(Symptom::pair) {
        for (end, other) in [(a, b), (b, a)] {
            if share(end).outweighs(share(other)) {
                blame.nodes.entry(end).or_default();
            }
        }
    }
    let mut open = BTreeMap::new();
    for symptom in symptoms {
        let mut is_open = !is_explained(symptom);
        for end in [symptom.reporter, symptom.peer] {
            if let Some(own) = blame.nodes.get_mut(end) {
                own.push(*symptom);
                is_open = false;
            }
        }
        if is_open {
            open.entry(symptom.pair()).or_insert(*symptom);
        }
    }
    blame.nodes.retain(|_, own| !own.iter().all(&is_explained));
    let remaining = degrees(open.keys().copied());
    let is_alone = |end: &str| remaining.get(end) == Some(&1);
    (blame.pairs, blame.widespread) =
        (open.into_values()).partition(|s| is_alone(s.reporter) && is_alone(s.peer));
    blame
}

/// Blames each symptom on the node that reports it.
pub(super) fn reporters<'a>(symptoms: &[Symptom<'a>]) -> Blame<'a> {
    let mut blame = Blame::default();
    for symptom in symptoms {
        let own = blame.nodes.entry(symptom.reporter).or_default();
        own.push(*symptom);
    }
    blame
}
