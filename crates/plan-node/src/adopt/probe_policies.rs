//! Cluster router policies that keep the host path's probes on the host path.
//! In: a network's share of the node. Out: one policy per node subnet.
//! Invariant: the policies match only echo messages between probe addresses, and do not depend on the peers.
//! Not here: the direct path's policies (`direct`), and sending probes (the node-agent).

use model::nb::{BESIDE, Owner, Rows};
use model::path::PodPath;

use crate::north::rows_builder::RowsBuilder;
use crate::snapshot::NetworkView;
use crate::steering;

/// Reroutes this node's requests and their replies to the management port, whether or not the peer is steered.
#[must_use]
pub fn rows(view: NetworkView<'_>) -> Rows {
    let mut builder = RowsBuilder::marked(Owner::Network(view.name().clone()), [BESIDE]);
    if view.no_overlay().is_some() {
        steering::put_probe_policies(view, PodPath::Host, &mut builder);
    }
    builder.into_rows()
}
