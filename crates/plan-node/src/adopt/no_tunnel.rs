//! User-defined networks with `spec.network.transport: NoOverlay`, for which OVN-Kubernetes builds no tunnel.
//! In: such a network's share of the node, and the probes' verdicts. Out: a drop policy, and the verdicts to select paths by.
//! Invariant: a failing probe moves traffic only to a path that works, and traffic without a path never leaves the node.
//! Not here: the status messages (`status`), and reporting the probes, which uses their real verdicts.

use std::sync::Arc;

use model::nb::{BESIDE, Owner, Rows};
use model::ovnk::Signs;
use model::path::{PathPreference, PodPath};
use probes::{Verdict, Verdicts};

use super::direct::{cluster_subnets, own_subnets, policy};
use super::north::families;
use super::selection::Probes;
use crate::north::rows_builder::RowsBuilder;
use crate::prefixes::except;
use crate::snapshot::{NetworkView, Snapshot};

/// The priority of the drop policy: just below the policies that steer.
pub const PRIORITY: i64 = model::numbers::policy::NO_TUNNEL;

/// Drops traffic for remote pods that nothing steers. OVN-Kubernetes would route it as external traffic, with SNAT.
#[must_use]
pub fn rows(view: NetworkView<'_>) -> Rows {
    let mut builder = RowsBuilder::marked(Owner::Network(view.name().clone()), [BESIDE]);
    for family in families(view) {
        let matches = except(
            "dst",
            &cluster_subnets(view, family),
            &own_subnets(view, family),
        );
        let (key, columns) = policy(view.cluster_router().as_str(), PRIORITY, matches, "drop");
        builder.put(key, columns);
    }
    builder.into_rows()
}

/// Removes the signs that only reflect the network's spec. OVN-Kubernetes routes the network only if it also advertises it.
pub(super) fn signs(found: Signs) -> Signs {
    Signs {
        tunnels: true,
        no_overlay_snat: false,
        own_subnet_route: false,
        ..found
    }
}

/// The probes' results as the selection of paths must see them. The host path takes the tunnel's place as the last resort, so it is
/// always allowed, and BGP alone steers it. A failed direct path stays as it is unless the host path works.
pub(super) fn for_selection(snapshot: &Snapshot, view: NetworkView<'_>, probes: &Probes) -> Probes {
    let real = probes.verdicts.get(view.name());
    let works = |target| real.and_then(|all| all.get(&target)) == Some(&Verdict::Working);
    let mut verdicts = Verdicts::new();
    let claims = snapshot.machine.claims.get(view.name()).into_iter();
    for (subnet, _) in claims.flat_map(|claims| claims.owners.pairs()) {
        let (direct, host) = ((*subnet, PodPath::Direct), (*subnet, PodPath::Host));
        let verdict = real.and_then(|all| all.get(&direct));
        let verdict = verdict.filter(|_| works(direct) || works(host));
        verdicts.extend(verdict.map(|verdict| (direct, *verdict)));
        verdicts.insert(host, Verdict::Working);
    }
    let mut adjusted = probes.clone();
    adjusted.verdicts = [(view.name().clone(), Arc::new(verdicts))].into();
    if adjusted.preference == PathPreference::Direct {
        adjusted.preference = PathPreference::Auto;
    }
    adjusted
}
