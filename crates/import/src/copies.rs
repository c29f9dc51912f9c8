//! Selects the gateway router's routes that the bypass router needs. It sends all other destinations to the gateway router.

use std::collections::{BTreeMap, BTreeSet};

use model::Prefix;
use model::nb::{ImportedRoute, RouteRow};

/// Whether a row of the gateway router affects the copies.
#[must_use]
pub fn is_relevant(row: &RouteRow, pods: &[Prefix]) -> bool {
    match row {
        RouteRow::Import(ImportedRoute { prefix, .. })
        | RouteRow::Other(Some(prefix))
        | RouteRow::Discard(prefix) => pods.iter().any(|all| all.contains(prefix)),
        RouteRow::Other(None) | RouteRow::Malformed | RouteRow::Topology { .. } => false,
    }
}

/// The routes to add to the bypass router, and the rows to remove from it.
///
/// A third-party route to pods removes all copies, because they could hide it.
#[must_use]
pub fn difference<R: Copy>(
    gateway: &BTreeMap<R, RouteRow>,
    bypass: &BTreeMap<R, RouteRow>,
    pods: &[Prefix],
) -> (Vec<ImportedRoute>, Vec<R>) {
    let relevant = gateway.values().filter(|row| is_relevant(row, pods));
    let missing: Option<BTreeSet<&ImportedRoute>> = relevant.map(imported).collect();
    let mut missing = missing.unwrap_or_default();
    let surplus = bypass.iter().filter(|(_, row)| {
        imported(row).map_or(**row == RouteRow::Malformed, |route| !missing.remove(route))
    });
    let surplus = surplus.map(|(id, _)| *id).collect();
    (missing.into_iter().cloned().collect(), surplus)
}

fn imported(row: &RouteRow) -> Option<&ImportedRoute> {
    if let RouteRow::Import(route) = row {
        Some(route)
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn route(prefix: &str, host: u8) -> ImportedRoute {
        ImportedRoute {
            prefix: prefix.parse().unwrap(),
            nexthop: [192, 0, 2, host].into(),
        }
    }

    fn between(gateway: &[RouteRow], bypass: &[RouteRow]) -> (Vec<ImportedRoute>, Vec<u8>) {
        let rows = |rows: &[RouteRow]| (0..).zip(rows.iter().cloned()).collect();
        difference(
            &rows(gateway),
            &rows(bypass),
            &["10.0.0.0/16".parse().unwrap()],
        )
    }

    #[test]
    fn each_next_hop_to_pods_has_one_copy() {
        let [kept, new, old] = [1, 2, 3].map(|host| route("10.0.1.0/24", host));
        let gateway = [kept.clone(), new.clone(), route("10.0.0.0/8", 1)].map(RouteRow::Import);
        let mut bypass = Vec::from([kept.clone(), kept, old].map(RouteRow::Import));
        bypass.extend([RouteRow::Malformed, RouteRow::Other(None)]);
        assert_eq!(between(&gateway, &bypass), (vec![new], vec![1, 2, 3]));
    }

    #[test]
    fn a_third_party_route_to_pods_is_not_hidden() {
        let copy = [RouteRow::Import(route("10.0.1.0/24", 1))];
        for (prefix, removed) in [("10.0.1.7/32", vec![0]), ("10.1.0.0/16", vec![])] {
            let gateway = [copy[0].clone(), RouteRow::Discard(prefix.parse().unwrap())];
            assert_eq!(between(&gateway, &copy), (vec![], removed));
        }
    }
}
