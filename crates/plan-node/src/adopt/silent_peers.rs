//! Keeps pod traffic off the host path to a peer whose node-agent is silent.
//! In: the probes' verdicts, and the silent nodes. Out: the verdicts that select the paths.
//! Invariant: it only moves traffic to a tunnel that is not known to fail.
//! Not here: which nodes are silent (`plan_cluster::node_marks`).
//!
//! The host path needs the peer's stateless ACLs, which nobody restores if its Northbound database is recreated. Probes pass
//! without them, because they end at the cluster router. A working direct path proves that the peer still has its rows.

use std::collections::{BTreeMap, BTreeSet};

use model::path::PodPath;
use model::{NodeName, Prefix};
use probes::{Verdict, Verdicts};

/// Holds the working host paths to the `silent` nodes, except for subnets whose direct path works or whose tunnel has failed.
pub fn hold(
    verdicts: &mut Verdicts,
    owners: &BTreeMap<Prefix, NodeName>,
    silent: &BTreeSet<NodeName>,
    failed_tunnels: &BTreeSet<Prefix>,
) {
    for (subnet, _) in owners.iter().filter(|(_, node)| silent.contains(*node)) {
        let works = |path| verdicts.get(&(*subnet, path)) == Some(&Verdict::Working);
        if works(PodPath::Host) && !works(PodPath::Direct) && !failed_tunnels.contains(subnet) {
            verdicts.insert((*subnet, PodPath::Host), Verdict::Held);
        }
    }
}

#[cfg(test)]
mod tests {
    use probes::Cause;
    use probes::Verdict::{Failed, Held, Unknown, Working};

    use super::*;

    #[test]
    fn only_a_silent_peer_without_a_working_direct_path_moves_to_the_tunnel() {
        let (subnet, node) = ("10.128.2.0/24".parse().unwrap(), NodeName::from("n2"));
        let failed = Failed(Cause::NoReply);
        for (direct, host, is_silent, has_tunnel_failed, expected) in [
            (Some(failed), Working, true, false, Held),
            (Some(Unknown), Working, true, false, Held),
            (None, Working, true, false, Held),
            (Some(Working), Working, true, false, Working),
            (Some(failed), Working, false, false, Working),
            (None, Working, true, true, Working),
            (Some(failed), failed, true, false, failed),
        ] {
            let mut verdicts = Verdicts::from([((subnet, PodPath::Host), host)]);
            verdicts.extend(direct.map(|verdict| ((subnet, PodPath::Direct), verdict)));
            hold(
                &mut verdicts,
                &[(subnet, node.clone())].into(),
                &is_silent.then(|| node.clone()).into_iter().collect(),
                &has_tunnel_failed.then_some(subnet).into_iter().collect(),
            );
            let case = (direct, host, is_silent, has_tunnel_failed);
            assert_eq!(verdicts[&(subnet, PodPath::Host)], expected, "{case:?}");
            assert_eq!(verdicts.get(&(subnet, PodPath::Direct)).copied(), direct);
        }
    }
}
