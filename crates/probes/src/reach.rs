//! Whether pods reach each peer subnet by the path in effect.
//! In: the verdicts of a subnet's paths, and those of probes that follow the pods' route. Out: which subnets need such a probe,
//! and which are unreachable.
//! Invariant: only a probe along the pods' route makes a subnet unreachable, so a failed path with a working fallback does not.
//! Not here: how a probe follows that route (`plan_node::probing`).

use std::collections::{BTreeMap, BTreeSet};

use model::{NodeName, Prefix};

use crate::{Cause, Verdict};

/// How many nodes [`Reach`] names.
const NAMED: usize = 10;

/// Whether a subnet needs a [`Kind::Pods`](crate::Kind::Pods) probe. It needs none if OVN has applied one of its paths and all
/// of them work, because it then does not matter which one is in effect.
///
/// `paths` has the verdict of each path that pods may take, or `None` for one without a route. `is_probed` is the last answer.
#[must_use]
pub fn needs_probe(paths: &[Option<Verdict>], is_applied: bool, is_probed: bool) -> bool {
    let is_usable =
        |verdict: &Option<Verdict>| matches!(verdict, Some(Verdict::Working | Verdict::Unknown));
    if paths.is_empty() || !paths.iter().all(is_usable) {
        true
    } else if paths.contains(&Some(Verdict::Unknown)) {
        is_probed
    } else {
        !is_applied
    }
}

/// One network's unreachable subnets.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Reach {
    /// The number of subnets that pods cannot reach.
    pub unreachable: usize,
    /// The first ten of their nodes, by name.
    pub nodes: Vec<NodeName>,
    /// Whether some subnet has no verdict yet.
    pub is_pending: bool,
    /// Whether some subnet cannot be probed, so that the number is only a lower bound.
    pub is_unknown: bool,
}

impl Reach {
    /// Summarizes the verdicts of the probes along the pods' route.
    #[must_use]
    pub fn of(verdicts: &BTreeMap<Prefix, Verdict>, owners: &BTreeMap<Prefix, NodeName>) -> Self {
        let (mut reach, mut nodes) = (Self::default(), BTreeSet::new());
        for (subnet, verdict) in verdicts {
            match verdict {
                Verdict::Working | Verdict::Held => {}
                Verdict::Unknown | Verdict::Silent => reach.is_pending = true,
                Verdict::Failed(Cause::CannotProbe) => reach.is_unknown = true,
                Verdict::Failed(_) => {
                    reach.unreachable += 1;
                    nodes.extend(owners.get(subnet));
                }
            }
        }
        reach.nodes = nodes.into_iter().take(NAMED).cloned().collect();
        reach
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Verdict::{Held, Silent, Unknown, Working};

    const LOST: Verdict = Verdict::Failed(Cause::NoReply);

    #[test]
    fn only_a_subnet_whose_paths_all_work_and_are_applied_needs_no_probe() {
        assert!(!needs_probe(&[Some(Working); 2], true, true));
        assert!(needs_probe(&[Some(Working); 2], false, false));
        assert!(needs_probe(&[], true, false));
        for other in [None, Some(Silent), Some(Held), Some(LOST)] {
            assert!(needs_probe(&[Some(Working), other], true, false));
            assert!(needs_probe(&[Some(Unknown), other], true, false));
        }
    }

    #[test]
    fn a_path_without_a_verdict_neither_starts_nor_ends_the_probe() {
        for is_probed in [false, true] {
            let paths = [Some(Working), Some(Unknown)];
            assert_eq!(needs_probe(&paths, false, is_probed), is_probed);
        }
    }

    fn reach(verdicts: &[Verdict]) -> Reach {
        let subnet = |index| format!("10.128.{index}.0/24").parse().unwrap();
        let subnets = (0..verdicts.len()).map(subnet);
        let node = |index: usize| NodeName::from(format!("n{:02}", 50 - index / 2).as_str());
        let owners = subnets.clone().zip((0..).map(node)).collect();
        Reach::of(&subnets.zip(verdicts.iter().copied()).collect(), &owners)
    }

    #[test]
    fn subnets_are_counted_and_their_nodes_are_named_once() {
        let large = Verdict::Failed(Cause::LargePacketsLost);
        let few = reach(&[LOST, large, Working, Unknown]);
        assert_eq!((few.unreachable, few.is_pending), (2, true));
        assert_eq!(few.nodes, [NodeName::from("n50")]);
        let many = reach(&[LOST; 40]);
        assert_eq!((many.unreachable, many.nodes.len()), (40, 10));
        assert_eq!(many.nodes[0].as_str(), "n31");
    }

    #[test]
    fn a_subnet_that_cannot_be_probed_is_not_unreachable() {
        let reach = reach(&[Verdict::Failed(Cause::CannotProbe)]);
        assert_eq!((reach.unreachable, reach.is_unknown), (0, true));
    }
}
