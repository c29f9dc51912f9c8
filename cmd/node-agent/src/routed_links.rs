//! Finds the links that the main table's BGP routes use.
//! In: kernel events, and the prefixes of interest. Out: link indexes.
//! Invariant: an event for a known link causes neither a dump nor a plan.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use model::Prefix;
use model::route::{Hints, KernelRoute, MAIN_TABLE, PROTOCOL_BGP};
use telemetry::Chain;

#[derive(Debug, Default)]
struct State {
    ranges: Vec<Prefix>,
    links: BTreeSet<u32>,
    needs_dump: bool,
}

impl State {
    fn add(&mut self, route: &KernelRoute) {
        let mut ranges = self.ranges.iter();
        if route.table == MAIN_TABLE && ranges.any(|range| range.contains(&route.prefix)) {
            self.links.extend(route.paths.iter().map(|path| path.oif));
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct RoutedLinks(Mutex<State>);

impl RoutedLinks {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether there may be a new link.
    pub(crate) fn note(&self, hints: &Hints) -> bool {
        let mut state = self.state();
        let Hints::Events(events) = hints else {
            state.needs_dump = true;
            return !state.ranges.is_empty();
        };
        let before = state.links.len();
        for event in events.iter().filter(|event| event.protocol == PROTOCOL_BGP) {
            state.add(&event.route);
        }
        state.links.len() > before
    }

    /// Every link that has had a route within `ranges`.
    pub(crate) async fn read(&self, ranges: Vec<Prefix>) -> Result<BTreeSet<u32>, String> {
        let needs_dump = {
            let mut state = self.state();
            let is_stale = std::mem::take(&mut state.needs_dump) || state.ranges != ranges;
            state.ranges = ranges;
            is_stale && !state.ranges.is_empty()
        };
        if needs_dump {
            let routes = dump()
                .await
                .inspect_err(|_| self.state().needs_dump = true)?;
            let mut state = self.state();
            routes.iter().for_each(|route| state.add(route));
        }
        Ok(self.state().links.clone())
    }
}

async fn dump() -> Result<Vec<KernelRoute>, String> {
    let read = || netlink::dump::routes(Some(MAIN_TABLE), PROTOCOL_BGP);
    match tokio::task::spawn_blocking(read).await {
        Ok(routes) => routes.map_err(|error| Chain(&error).to_string()),
        Err(_) => Err("the reader thread failed".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use model::route::{RouteChange, RouteEvent, RouteKind, RoutePath};

    use super::*;

    #[test]
    fn only_a_new_link_within_the_ranges_asks_for_a_plan() {
        let links = RoutedLinks::default();
        let note = |prefix: &str, oif| {
            let route = KernelRoute {
                table: MAIN_TABLE,
                prefix: prefix.parse().unwrap(),
                metric: 20,
                kind: RouteKind::Unicast,
                paths: vec![RoutePath { gateway: None, oif }],
            };
            let (change, protocol) = (RouteChange::Added, PROTOCOL_BGP);
            links.note(&Hints::Events(vec![RouteEvent {
                change,
                protocol,
                route,
            }]))
        };
        assert!(!note("10.128.1.0/24", 2) && !links.note(&Hints::Dump));
        links.state().ranges = vec!["10.128.0.0/16".parse().unwrap()];
        assert!(note("10.128.1.0/24", 2) && links.note(&Hints::Dump));
        assert!(!note("10.128.2.0/24", 2) && !note("192.0.2.0/24", 3));
    }
}
