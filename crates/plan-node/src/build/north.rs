//! Northbound rows of a node: those of each network, and those that networks share.
//! In: the node's share of networks. Out: rows by owner. Invariant: all rows of a network are one plan for one transaction, so
//! that no translating rule is ever without its exemption set.
//! Not here: pods' ports, imported routes.

mod address_sets;
pub mod global;
mod host_routes;
pub mod isolation;
pub(crate) mod marks;
pub(crate) mod rows_builder;
pub mod services;
pub mod shared;
pub mod snat;
pub mod topology;
mod tunnel_fallback;

use model::nb::Rows;

use crate::snapshot::NetworkView;

/// All Northbound rows of a network on its node but pods' ports and imported routes: topology, address translation,
/// isolation, and what Services need.
#[must_use]
pub fn plan(view: NetworkView<'_>) -> Rows {
    let mut rows = topology::plan(view);
    rows.extend(snat::plan(view));
    rows.extend(isolation::plan(view));
    rows.extend(services::plan(view));
    if view.node.has_load_balancers() && view.name().is_default() {
        rows.extend(host_routes::plan(view));
        rows.extend(marks::plan(view));
        rows.extend(super::untracked::rows(view));
    } else if view.node.has_load_balancers() {
        rows.extend(marks::plan(view));
    }
    // A Geneve network gets them one step early, or its first probes of the underlay would be answered through the tunnel.
    if view.share.network.tunneling.step.is_some() && view.layer2().is_none() {
        rows.extend(tunnel_fallback::plan(view));
    }
    rows
}
