//! In a large cluster, a report that names no fault may not include a new node yet.

use std::collections::BTreeSet;

use api::heartbeat::{JOINING, report_period};
use model::{hash, route_digest};

use super::walk::Walk;

impl Walk<'_> {
    /// Why the source's report is no evidence about the destination, if that is so.
    pub(super) fn awaited_report(&self) -> Option<String> {
        let snapshot = self.context.snapshot;
        let period = report_period(snapshot.nodes.len());
        let created = self.to.node.object.metadata.creation_timestamp.as_ref()?;
        let is_new = snapshot.now.duration_since(created.0).unsigned_abs() < JOINING + period;
        let is_awaited =
            !period.is_zero() && is_new && self.from.report?.digest != self.complete_digest();
        let (from, to, seconds) = (self.from.name, self.to.name, period.as_secs());
        is_awaited.then(|| {
            format!("{to} has just joined, and {from} reports on new nodes only every {seconds} s")
        })
    }

    /// The source's digest if it has routes to all current nodes.
    fn complete_digest(&self) -> String {
        let peers = self
            .context
            .diagnosis
            .evidence
            .nodes()
            .filter(|peer| peer.name != self.from.name);
        let routes = BTreeSet::from_iter(peers.flat_map(|peer| {
            let subnets = peer
                .node
                .subnets
                .known()
                .and_then(|all| all.get(&self.context.network.name));
            subnets
                .into_iter()
                .flatten()
                .map(|subnet| (&peer.node.name, subnet))
        }));
        let lines = routes
            .into_iter()
            .map(|(node, subnet)| route_digest::line(node, subnet, (true, true)));
        hash::short(&String::from_iter(lines))
    }
}
