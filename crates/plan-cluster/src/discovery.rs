//! OVN-Kubernetes' settings for the whole cluster, from what the nodes report.
//! In: the Nodes. Out: the values that they agree on.
//! Invariant: unless it is the only node, one node can neither introduce a value nor outvote two others.
//! Not here: the comparison with the file (`model::discovery`).

use std::collections::BTreeMap;

use model::address::{ClusterSubnet, Family, Prefix};
use model::discovery::Parameters;
use model::gateway::GatewayMode;
use model::node::Node;

/// The values that at least two nodes report, and at least half of the nodes that report any value for that key.
#[must_use]
pub fn agreed<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> Parameters {
    let reports: Vec<&Parameters> = nodes.into_iter().map(|node| &node.discovered).collect();
    let quorum = Quorum(reports.len().min(2));
    let per_family = |subnets: fn(&Parameters) -> &[Prefix]| -> Vec<Prefix> {
        let winner = |family| {
            let vote = |report| subnets(report).iter().find(|s| s.family() == family);
            quorum.winner(reports.iter().copied().filter_map(vote).copied())
        };
        Family::ALL.into_iter().filter_map(winner).collect()
    };
    let modes = reports.iter().filter_map(|report| report.mode);
    let is_local = quorum.winner(modes.map(|mode| mode == GatewayMode::Local));
    Parameters {
        cluster_subnets: cluster_subnets(&reports, quorum),
        mtu: quorum.winner(reports.iter().filter_map(|report| report.mtu)),
        mode: is_local.map(|is_local| {
            if is_local {
                GatewayMode::Local
            } else {
                GatewayMode::Shared
            }
        }),
        join_subnets: per_family(|report| &report.join_subnets),
        masquerade_subnets: per_family(|report| &report.masquerade_subnets),
    }
}

/// The least number of votes.
#[derive(Clone, Copy)]
struct Quorum(usize);

impl Quorum {
    fn accepts(self, votes: usize, voters: usize) -> bool {
        votes >= self.0 && 2 * votes >= voters
    }

    fn winner<T: Ord>(self, votes: impl Iterator<Item = T>) -> Option<T> {
        let counts = tally(votes);
        let voters = counts.values().sum();
        let (value, votes) = counts.into_iter().max_by_key(|(_, votes)| *votes)?;
        self.accepts(votes, voters).then_some(value)
    }
}

fn tally<T: Ord>(votes: impl Iterator<Item = T>) -> BTreeMap<T, usize> {
    let mut counts = BTreeMap::new();
    for vote in votes {
        *counts.entry(vote).or_default() += 1;
    }
    counts
}

/// Each subnet has its own vote, and a wider subnet supports those inside it. Existing subnets therefore stay while OVN-Kubernetes adds
/// or widens one node by node.
fn cluster_subnets(reports: &[&Parameters], quorum: Quorum) -> Vec<ClusterSubnet> {
    let lists = reports.iter().map(|report| &report.cluster_subnets);
    let lists = tally(lists.filter(|list| !list.is_empty()));
    let voters = lists.values().sum();
    let votes = |supports: &dyn Fn(&ClusterSubnet) -> bool| -> usize {
        let supporting = lists.iter().filter(|(list, _)| list.iter().any(supports));
        supporting.map(|(_, nodes)| nodes).sum()
    };
    let mut candidates: Vec<ClusterSubnet> =
        lists.keys().flat_map(|list| list.iter()).copied().collect();
    candidates.retain(|c| quorum.accepts(votes(&|other| other.cidr.contains(&c.cidr)), voters));
    // The widest first, and of equal prefixes the host prefix length that most nodes report.
    candidates.sort_by_cached_key(|c| (c.cidr.bits(), voters - votes(&|other| other == c)));
    let mut accepted: Vec<ClusterSubnet> = Vec::new();
    for candidate in candidates {
        if !accepted.iter().any(|a| a.cidr.contains(&candidate.cidr)) {
            accepted.push(candidate);
        }
    }
    accepted.sort();
    accepted
}
