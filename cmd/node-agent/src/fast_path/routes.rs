//! Finds the route that the kernel takes for a whole subnet. No I/O.

use std::collections::BTreeMap;
use std::net::IpAddr;

use model::Prefix;
use model::route::{KernelRoute, MAIN_TABLE, RouteKind, RoutePath};

/// The routes by first address and length, so those within a prefix follow it.
pub(super) struct Routes<'a>(BTreeMap<(IpAddr, u8), Vec<&'a KernelRoute>>);

impl<'a> Routes<'a> {
    pub(super) fn new(routes: &'a [KernelRoute]) -> Self {
        let mut sorted = BTreeMap::<_, Vec<_>>::new();
        for route in routes {
            let key = (route.prefix.network(), route.prefix.bits());
            sorted.entry(key).or_default().push(route);
        }
        Self(sorted)
    }

    /// The more specific routes.
    pub(super) fn within(&self, subnet: Prefix) -> impl Iterator<Item = &KernelRoute> {
        let later = self.0.range((subnet.network(), subnet.bits() + 1)..);
        let later = later.flat_map(|(_, routes)| routes).copied();
        later.take_while(move |route| subnet.contains(&route.prefix))
    }

    /// The paths of the best route that covers `subnet` with at least `shortest` bits. Empty unless that is a plain route.
    pub(super) fn paths(&self, subnet: Prefix, shortest: u8) -> Vec<RoutePath> {
        let covering = (0..=subnet.bits()).filter_map(|bits| {
            self.0
                .get(&(Prefix::new(subnet.network(), bits).ok()?.network(), bits))
        });
        let covering = Vec::from_iter(covering.flatten());
        let rank = |route: &KernelRoute| {
            (
                route.table == MAIN_TABLE,
                u8::MAX - route.prefix.bits(),
                route.metric,
            )
        };
        let best = covering.iter().map(|route| rank(route)).min();
        let best = covering.iter().filter(|route| Some(rank(route)) == best);
        let is_plain = best
            .clone()
            .all(|route| route.kind == RouteKind::Unicast && route.prefix.bits() >= shortest);
        best.filter(|_| is_plain)
            .flat_map(|route| route.paths.iter().copied())
            .collect()
    }
}
