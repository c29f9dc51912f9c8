//! Starts and stops the watches of other nodes' pods: one for each namespace that has peers, or one for all namespaces.
//!
//! Invariant: a watch that the plan needs ends only after its replacement has been loaded.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use plan_policy::Planner;
use tokio::time::Instant;

use super::source::Source;
use crate::decode;

/// Each watch needs a connection. Above this number, one watch covers all namespaces.
const MAX_NAMESPACES: usize = 16;
/// An unused watch stays open this long for each of its pods, so that short-lived pods do not cause one large list after another.
const LINGER_PER_POD: Duration = Duration::from_millis(4);
/// An unfinished list continues this long without a user. Otherwise each ADD that times out would start it again.
const LINGER_UNLISTED: Duration = Duration::from_secs(300);

pub(super) type Pods = Source<decode::pod::Decoded>;

struct Watch {
    pods: Pods,
    /// Set while no policy needs it.
    stop_at: Option<Instant>,
}

/// The watches by namespace. `None` stands for all namespaces.
#[derive(Default)]
pub(super) struct Remote(BTreeMap<Option<String>, Watch>);

impl Remote {
    pub(super) fn sources(&self) -> impl Iterator<Item = &Pods> {
        self.0.values().map(|watch| &watch.pods)
    }

    /// The watches whose list is complete. The caller must load the new ones.
    pub(super) fn listed(&mut self) -> impl Iterator<Item = &mut Pods> {
        self.0
            .values_mut()
            .filter(|watch| watch.pods.cache.ready())
            .map(|watch| {
                watch.stop_at.take_if(|_| !watch.pods.is_loaded);
                &mut watch.pods
            })
    }

    /// Whether the planner has all the pods that it needs.
    pub(super) fn is_complete(&self) -> bool {
        self.0
            .values()
            .all(|watch| watch.pods.is_loaded || watch.stop_at.is_some())
    }

    pub(super) fn stop_at(&self) -> Option<Instant> {
        self.0.values().filter_map(|watch| watch.stop_at).min()
    }

    fn needed(&self, planner: &Planner, needs_all: bool) -> BTreeSet<Option<String>> {
        if !planner.needs_remote_pods() {
            return BTreeSet::new();
        }
        match self.0.get(&None) {
            // Listing all pods is expensive, so that watch stays while any policy has peers.
            Some(all) if all.pods.is_loaded => return [None].into(),
            Some(_) => {}
            None => {
                if let Some(names) = planner
                    .peer_namespaces()
                    .filter(|names| !needs_all && names.len() <= MAX_NAMESPACES)
                {
                    // A selector can ask for a name that no namespace can have, and that must not become part of a URL.
                    return names
                        .into_iter()
                        .filter(|name| is_valid(name))
                        .map(|name| Some(name.to_owned()))
                        .collect();
                }
            }
        }
        self.0.keys().cloned().chain([None]).collect()
    }

    /// Follows the last plan. Returns whether a watch has ended.
    pub(super) fn adjust(
        &mut self,
        planner: &Planner,
        needs_all: bool,
        start: impl Fn(Option<&str>) -> Pods,
    ) -> bool {
        let (needed, now) = (self.needed(planner, needs_all), Instant::now());
        for namespace in &needed {
            let new = || Watch {
                pods: start(namespace.as_deref()),
                stop_at: None,
            };
            self.0.entry(namespace.clone()).or_insert_with(new).stop_at = None;
        }
        let before = self.0.len();
        self.0.retain(|namespace, watch| {
            let count = u32::try_from(watch.pods.cache.with(BTreeMap::len)).unwrap_or(u32::MAX);
            let linger = if watch.pods.is_loaded {
                LINGER_PER_POD * count
            } else {
                LINGER_UNLISTED
            };
            needed.contains(namespace) || *watch.stop_at.get_or_insert(now + linger) > now
        });
        self.0.len() < before
    }
}

fn is_valid(namespace: &str) -> bool {
    (1..=63).contains(&namespace.len())
        && namespace
            .bytes()
            .all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
}
