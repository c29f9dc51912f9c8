//! `noverlay status`: the paths that pod traffic takes.
//! In: a node's NodeRoutes. Out: notes on failed paths.
//! Invariant: a failed path is shown even if `PathsVerified` is True.
//! Not here: the node's state, which any False condition decides.

use api::node_routes::{NetworkRoutes, NodeRoutesStatus, PATHS_VERIFIED, Paths};

const COUNTS: &str = "peer subnets by path";

/// Whether a note only counts paths.
pub(crate) fn is_count(note: &str) -> bool {
    note.contains(COUNTS)
}

pub(super) fn notes(routes: Option<&NodeRoutesStatus>) -> impl Iterator<Item = String> {
    let networks = routes.into_iter().flat_map(|status| &status.networks);
    networks.flat_map(of_network)
}

fn of_network(network: &NetworkRoutes) -> Vec<String> {
    let Some(paths) = network.paths.as_ref().filter(|paths| paths.failed > 0) else {
        return Vec::new();
    };
    let mut conditions = network.conditions.iter();
    let harmless = conditions.find(|c| c.type_ == PATHS_VERIFIED && c.status == "True");
    let mut notes = Vec::from_iter(harmless.map(|c| format!("{}: {}", c.reason, c.message)));
    let Paths {
        direct,
        host,
        tunnel,
        failed,
        ..
    } = paths;
    notes.push(format!(
        "network {}: {COUNTS}: {direct} direct, {host} host, {tunnel} tunnel; failed paths: {failed}",
        network.name
    ));
    notes
}
