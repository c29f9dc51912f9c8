//! What one network's verdicts show when they are compared with each other.
//! In: the verdicts, and the node of each target. Out: counts of subnets by path, and failures with their causes.
//! Invariant: equal verdicts give an equal summary, so a stable cluster causes no writes.
//! Not here: conditions and metrics (the node-agent).

use std::collections::{BTreeMap, BTreeSet};

use model::path::{PathPreference, PodPath};
use model::{NodeName, Prefix};

use crate::{Cause, Target, Verdict, Verdicts};

/// A path that failed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Failure {
    /// The most likely cause.
    pub cause: Cause,
    /// The peer.
    pub node: NodeName,
    /// The peer's subnet.
    pub subnet: Prefix,
    /// The path.
    pub path: PodPath,
}

/// One network's results.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Summary {
    /// Subnets whose best working path is the direct path.
    pub direct: usize,
    /// Subnets whose best working path is the host path.
    pub host: usize,
    /// Whether some target has no reportable verdict yet.
    pub is_pending: bool,
    /// The most specific causes come first.
    pub failures: Vec<Failure>,
}

impl Summary {
    /// Summarizes the verdicts.
    #[must_use]
    pub fn of(
        verdicts: &Verdicts,
        peers: &BTreeMap<Target, NodeName>,
        preference: PathPreference,
    ) -> Self {
        let works = |subnet, path| verdicts.get(&(subnet, path)) == Some(&Verdict::Working);
        let is_used = |subnet, path| preference.allows(path) && works(subnet, path);
        let silent_paths: Vec<PodPath> = PodPath::ALL
            .into_iter()
            .filter(|path| no_peer_replies(verdicts, peers, *path))
            .collect();
        let mut summary = Self::default();
        for (&(subnet, path), verdict) in verdicts {
            let cause = match *verdict {
                Verdict::Unknown | Verdict::Silent => {
                    summary.is_pending = true;
                    continue;
                }
                Verdict::Held => continue,
                Verdict::Working => {
                    let is_direct = is_used(subnet, PodPath::Direct);
                    match path {
                        PodPath::Direct => summary.direct += usize::from(is_direct),
                        PodPath::Host => {
                            summary.host += usize::from(!is_direct && is_used(subnet, path));
                        }
                    }
                    continue;
                }
                Verdict::Failed(_) if works(subnet, PodPath::Host) => Cause::DirectPathFiltered,
                Verdict::Failed(Cause::NoReply) if silent_paths.contains(&path) => {
                    Cause::NoPeerReplies
                }
                Verdict::Failed(cause) => cause,
            };
            let failure = peers.get(&(subnet, path)).map(|node| Failure {
                cause,
                node: node.clone(),
                subnet,
                path,
            });
            summary.failures.extend(failure);
        }
        summary.failures.sort();
        summary
    }
}

/// Whether several nodes are probed on the path, and none answers. That points at this node or at the underlay.
fn no_peer_replies(verdicts: &Verdicts, peers: &BTreeMap<Target, NodeName>, path: PodPath) -> bool {
    let mut of_path = verdicts.iter().filter(|((_, of), _)| *of == path);
    let nodes = of_path.clone().filter_map(|(target, _)| peers.get(target));
    of_path.all(|(_, verdict)| *verdict == Verdict::Failed(Cause::NoReply))
        && nodes.collect::<BTreeSet<_>>().len() > 1
}

#[cfg(test)]
mod tests {
    use super::*;
    use Verdict::Working;

    const LOST: Verdict = Verdict::Failed(Cause::NoReply);

    /// Each peer has a verdict for the direct path and one for the host path.
    fn summary(peers: &[[Verdict; 2]], preference: PathPreference) -> Summary {
        let (mut verdicts, mut nodes) = (Verdicts::new(), BTreeMap::new());
        for (index, of_peer) in peers.iter().enumerate() {
            let subnet: Prefix = format!("10.128.{index}.0/24").parse().unwrap();
            for (path, verdict) in PodPath::ALL.into_iter().zip(of_peer) {
                verdicts.insert((subnet, path), *verdict);
                nodes.insert((subnet, path), NodeName::from(format!("n{index}").as_str()));
            }
        }
        Summary::of(&verdicts, &nodes, preference)
    }

    fn causes(peers: &[[Verdict; 2]]) -> Vec<Cause> {
        let failures = summary(peers, PathPreference::Auto).failures;
        failures.iter().map(|failure| failure.cause).collect()
    }

    #[test]
    fn a_subnet_counts_once_on_its_best_allowed_path() {
        let peers = [
            [Working, Working],
            [LOST, Working],
            [Working, LOST],
            [LOST, LOST],
        ];
        let counts = |preference| {
            let summary = summary(&peers, preference);
            (summary.direct, summary.host, summary.is_pending)
        };
        assert_eq!(counts(PathPreference::Auto), (2, 1, false));
        assert_eq!(counts(PathPreference::Direct), (2, 0, false));
        assert_eq!(
            summary(&[[Verdict::Held; 2]], PathPreference::Auto),
            Summary::default()
        );
        assert!(summary(&[[Verdict::Silent, Working]], PathPreference::Auto).is_pending);
    }

    #[test]
    fn causes_are_refined_by_comparing_paths_and_peers() {
        use Cause::{DirectPathFiltered, NoPeerReplies, NoReply};
        assert_eq!(causes(&[[LOST, LOST]]), [NoReply; 2]);
        assert_eq!(causes(&[[LOST, LOST]; 2]), [NoPeerReplies; 4]);
        assert_eq!(causes(&[[LOST, Working]; 2]), [DirectPathFiltered; 2]);
        assert_eq!(
            causes(&[[LOST, Working], [Working, LOST]]),
            [NoReply, DirectPathFiltered]
        );
    }
}
