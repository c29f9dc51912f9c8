//! Collects a snapshot's problems, and the annotations of other Nodes that it ignores.

use std::collections::BTreeSet;

use model::{Network, Problem};

use super::Memory;
use super::node_addresses::pods_addresses;
use crate::claims::Claims;
use crate::snapshot::Snapshot;

impl Memory {
    /// The problems that belong to no single network.
    pub(super) fn node_problems(&self, snapshot: &Snapshot) -> Vec<Problem> {
        let mut problems = self.unreachable_services(snapshot);
        problems.extend(self.mismatches());
        problems.extend(self.skipped_routes());
        problems.extend(self.uncopied_routes(snapshot));
        problems
    }

    /// Addresses of pods that Nodes say are their own: some count all the same, and others are not believed.
    pub(super) fn note_addresses_of_pods(&self, snapshot: &mut Snapshot, networks: &[Network]) {
        let nodes = self.nodes.iter().flatten();
        let found = nodes.flat_map(|node| pods_addresses(node, networks, snapshot));
        for (counts, problem) in found.collect::<Vec<_>>() {
            if counts {
                snapshot.problems.push(problem);
            } else {
                snapshot.ignored.push(problem);
            }
        }
    }

    /// What other Nodes say and is not believed, each once.
    pub(super) fn ignored(&self, snapshot: &Snapshot) -> Vec<Problem> {
        let claims = snapshot.machine.claims.values();
        let claimed = claims.flat_map(|claims: &Claims| claims.problems.iter().cloned());
        let mut found: BTreeSet<Problem> = claimed.collect();
        found.extend(self.unreadable.iter().cloned());
        for (name, view) in snapshot.here() {
            if view.has_tunnels() {
                found.extend(self.refused.iter().cloned());
                found.extend(self.doubted.get(name).into_iter().flatten().cloned());
                found.extend(view.unreachable());
            }
            // With a configured one no host's matters.
            if view.share.network.mtu.is_none() {
                let nodes = self.nodes.as_deref().unwrap_or_default();
                let ruling = view.share.mtu;
                found.extend(self.mtus.problems(&self.config.node, nodes, ruling));
            }
        }
        found.into_iter().collect()
    }
}
