//! Lowers the preference of a node's routes to egress addresses that may have moved.
//!
//! A node without the API server cannot tell a move from an outage of the control plane. A route of last resort suits both.
//! Invariant: no route is withdrawn, and no route-map entry is renumbered.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use model::frr::FrrConfiguration;
use model::{Family, ObjectKey, Prefix};

use crate::config::{NodeConfig, RawText, vrf_key};

/// The start of the names of the objects that are generated for a RouteAdvertisements.
const GENERATED: &str = "ovnk-generated-";
/// The name of the route-map and of its prefix-lists.
const NAME: &str = "noverlay-unconfirmed";

/// Egress addresses, each with an object that advertises it.
pub type Routes = BTreeMap<Prefix, ObjectKey>;

/// The host routes of a node's generated objects in the default VRF, except those to its `own` addresses.
#[must_use]
pub fn routes(objects: &[Arc<FrrConfiguration>], own: &BTreeSet<IpAddr>) -> Routes {
    let mut routes = Routes::new();
    // The host routes of an EVPN object are VTEP addresses.
    let is_evpn = |object: &FrrConfiguration| {
        object
            .raw
            .iter()
            .any(|raw| raw.config.contains("advertise-all-vni"))
    };
    for object in objects
        .iter()
        .filter(|o| o.key.name.starts_with(GENERATED) && !is_evpn(o))
    {
        let routers = object.routers.iter().filter(|r| vrf_key(&r.vrf).is_empty());
        for prefix in routers.flat_map(|router| &router.prefixes) {
            if *prefix == Prefix::host(prefix.network()) && !own.contains(&prefix.network()) {
                routes.insert(*prefix, object.key.clone());
            }
        }
    }
    routes
}

/// Makes all neighbors prefer any other node's route to these addresses.
pub fn demote(config: &mut NodeConfig, routes: &Routes) {
    let Some(source) = routes.values().next() else {
        return;
    };
    let text = crate::render(config);
    // An entry can call only one route-map, and the administrator's may be a filter.
    if text.lines().any(|line| line.trim().starts_with("call ")) {
        return;
    }
    let mut raw = route_map(routes);
    // Neighbors that share their filters get no egress routes.
    let generated = crate::render(&NodeConfig {
        raw: Vec::new(),
        ..crate::fabric::split(config).0
    });
    for (entry, condition) in generated.lines().zip(generated.lines().skip(1)) {
        if condition.ends_with("-allowed-ipv4") || condition.ends_with("-allowed-ipv6") {
            raw.push(format!("{entry}\n  call {NAME}\nexit"));
        }
    }
    config.raw.push(RawText {
        source: source.clone(),
        priority: i64::MAX,
        config: raw.join("\n"),
    });
}

/// The origin decides on routers that ignore RFC 8326's community. A longer AS path could be filtered.
fn route_map(routes: &Routes) -> Vec<String> {
    // The entry for all other routes comes first, so that a partly loaded map denies nothing.
    let mut lines = vec![format!("route-map {NAME} permit 3\nexit")];
    for (number, family, ip) in [(1, Family::V4, "ip"), (2, Family::V6, "ipv6")] {
        let own = Vec::from_iter(routes.keys().filter(|prefix| prefix.family() == family));
        if own.is_empty() {
            continue;
        }
        for (seq, prefix) in (1_u32..).zip(own) {
            lines.push(format!("{ip} prefix-list {NAME} seq {seq} permit {prefix}"));
        }
        lines.extend([
            format!("route-map {NAME} permit {number}"),
            format!("  match {ip} address prefix-list {NAME}"),
            "  set community graceful-shutdown additive".to_owned(),
            "  set local-preference 0".to_owned(),
            "  set origin incomplete".to_owned(),
            "exit".to_owned(),
        ]);
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::builders::{merged, mk_neighbor, mk_peering, mk_prefix};

    #[test]
    fn only_egress_addresses_are_demoted_and_only_by_added_lines() {
        let prefixes = ["10.1.0.0/24", "192.0.2.1/32", "198.51.100.9/32"];
        let objects = [
            mk_peering("ovnk-generated-1", &prefixes, mk_neighbor("192.0.2.2")),
            mk_peering("balancer", &["203.0.113.1/32"], mk_neighbor("192.0.2.2")),
        ];
        let mut config = merged(&objects).unwrap();
        let found = routes(
            &objects.map(Arc::new),
            &[IpAddr::from([192, 0, 2, 1])].into(),
        );
        assert_eq!(
            Vec::from_iter(found.keys().copied()),
            [mk_prefix("198.51.100.9/32")]
        );
        let before = crate::render(&config);
        demote(&mut config, &found);
        let after = crate::render(&config);
        let added = after.strip_prefix(&before).unwrap();
        assert!(added.contains("seq 1 permit 198.51.100.9/32"));
        assert!(added.contains("route-map 192.0.2.2-out permit 1\n  call"));
        assert_eq!(added.matches("call").count(), 2);
    }
}
