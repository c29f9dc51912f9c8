//! The host routes of a Layer 2 network's local pods. No I/O.
//!
//! FRR advertises a route's metric as its MED. A newer route gets a lower metric, so that it wins over another node's stale one.

use std::collections::BTreeMap;
use std::net::IpAddr;

use model::originated::MAX_POD_ROUTES;
use model::route::{KernelRoute, RouteKind, RoutePath};
use model::{Family, Prefix};

use super::site::Segment;

/// zebra reads the top byte of a metric as the administrative distance, so the countdown restarts every 194 days.
const METRICS: u32 = (1 << 24) - 1;

/// The metric of a route that is added at this Unix time.
pub(super) fn metric_at(seconds: u64) -> u32 {
    METRICS - u32::try_from(seconds % u64::from(METRICS)).unwrap_or_default()
}

/// The routes, and whether the limit leaves any address out. `newest` is the current [`metric_at`].
pub(super) fn plan(
    segment: &Segment,
    addresses: &[IpAddr],
    existing: &[KernelRoute],
    newest: u32,
) -> (Vec<KernelRoute>, bool) {
    let own = existing.iter().filter(|route| route.table == segment.table);
    let metrics = BTreeMap::from_iter(own.map(|route| (route.prefix, route.metric)));
    let (mut routes, mut is_limited) = (Vec::new(), false);
    for family in Family::ALL {
        let own = addresses.iter().filter(|ip| Family::of(**ip) == family);
        let mut own = Vec::from_iter(own.copied().map(Prefix::host));
        own.sort_by_key(|prefix| (!metrics.contains_key(prefix), *prefix));
        is_limited |= own.len() > MAX_POD_ROUTES;
        routes.extend(
            own.into_iter()
                .take(MAX_POD_ROUTES)
                .map(|prefix| KernelRoute {
                    table: segment.table,
                    prefix,
                    // After a restart of the countdown, an old route would otherwise count as newer than all others.
                    metric: metrics.get(&prefix).map_or(newest, |old| newest.max(*old)),
                    kind: RouteKind::Unicast,
                    paths: vec![RoutePath {
                        gateway: None,
                        oif: segment.link,
                    }],
                }),
        );
    }
    (routes, is_limited)
}
