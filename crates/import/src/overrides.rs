//! Non-BGP kernel routes that take pod traffic away from the route it should follow.
//! In: the table's non-BGP routes inside the network. Out: the route that overrides a node subnet, if there is one.
//! Invariant: a route for any part of a subnet counts, because probes test only one address.
//! Not here: reading routes (`netlink`), and choosing another path (the node-agent).

use model::address::Prefix;
use model::route::{ForeignRoute, PROTOCOL_KERNEL, RouteKind};

use crate::Importer;

impl<R: Copy + Ord> Importer<R> {
    /// Replaces the table's non-BGP routes.
    pub fn set_foreign_routes(&mut self, mut routes: Vec<ForeignRoute>) {
        // The kernel skips a route whose next hops are all dead.
        routes.retain(|one| one.route.kind == RouteKind::Other || !one.route.paths.is_empty());
        routes.sort_unstable_by_key(|one| (one.route.prefix, one.route.metric));
        self.foreign = routes;
    }

    /// The table's non-BGP routes inside the network.
    #[must_use]
    pub fn foreign_routes(&self) -> &[ForeignRoute] {
        &self.foreign
    }

    /// The non-BGP route that the kernel prefers to BGP's for all or part of a peer's `subnet`. Routes of at most `above` bits are
    /// ignored, as in [`Self::forwards`].
    #[must_use]
    pub fn overriding_route(&self, subnet: &Prefix, above: u8) -> Option<&ForeignRoute> {
        if self.foreign.is_empty() {
            return None;
        }
        if let Some(inside) = self.foreign_within(*subnet).find(|one| self.wins(one)) {
            return Some(inside);
        }
        // A shorter route matters only if BGP's route is an aggregate that is no longer than it.
        let mut shorter = None;
        for bits in (above.saturating_add(1)..=subnet.bits()).rev() {
            let prefix = Prefix::new(subnet.network(), bits).ok()?;
            let best = self.foreign_at(prefix).filter(|one| self.wins(one));
            shorter = shorter.or(best);
            if self.in_kernel(&prefix).is_some() {
                return shorter;
            }
        }
        None
    }

    /// Whether BGP has, or may have, a route to `subnet`. zebra removes BGP's route from the kernel while another route has the same
    /// prefix, so only probes can then tell whether the peer is alive.
    #[must_use]
    pub fn is_learned(&self, subnet: &Prefix, above: u8) -> bool {
        self.forwards(subnet, above)
            || (self.in_kernel(subnet).is_none() && self.foreign_at(*subnet).is_some())
    }

    /// The non-BGP route that sends all or part of this node's `subnet` elsewhere than to the device that has its connected route.
    #[must_use]
    pub fn overriding_own_route(&self, subnet: &Prefix) -> Option<&ForeignRoute> {
        let connected = &self.foreign_within(*subnet).find(|one| {
            let route = &one.route;
            one.protocol == PROTOCOL_KERNEL
                && route.prefix == *subnet
                && route.kind == RouteKind::Unicast
        })?;
        let (metric, port) = (connected.route.metric, connected.route.paths.first()?.oif);
        self.foreign_within(*subnet).find(|one| {
            let paths = &one.route.paths;
            let leaves = paths.is_empty() || paths.iter().any(|path| path.oif != port);
            leaves && (one.route.prefix != *subnet || one.route.metric <= metric)
        })
    }

    /// The prefixes of the non-BGP routes that the kernel uses for only a part of `subnet`.
    pub fn diverted_parts(&self, subnet: Prefix) -> impl Iterator<Item = Prefix> {
        let used = self.foreign_within(subnet).filter(|one| self.wins(one));
        used.map(|one| one.route.prefix)
            .filter(move |part| *part != subnet)
    }

    /// The routes inside `subnet`, by prefix and then by metric.
    fn foreign_within(&self, subnet: Prefix) -> impl Iterator<Item = &ForeignRoute> {
        let first = self
            .foreign
            .partition_point(|one| one.route.prefix < subnet);
        let rest = self.foreign.get(first..).unwrap_or_default().iter();
        rest.take_while(move |one| subnet.contains(&one.route.prefix))
    }

    fn foreign_at(&self, prefix: Prefix) -> Option<&ForeignRoute> {
        let first = self.foreign_within(prefix).next();
        first.filter(|one| one.route.prefix == prefix)
    }

    /// Whether BGP has no better route for the same prefix. With equal metrics, the kernel may use either.
    fn wins(&self, foreign: &ForeignRoute) -> bool {
        let route = &foreign.route;
        let bgp = self.rib.best_of(route.table, route.prefix);
        bgp.is_none_or(|bgp| route.metric <= bgp.metric)
    }
}

#[cfg(test)]
mod tests;
