//! Watches what the placement of egress addresses depends on. Only the leader does so, and only while EgressIPs exist.

pub(crate) mod backing;
mod decode;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use api::frr_state::BGPSessionState;
use api::heartbeat::{FRR_AGENT, NODE_AGENT};
use api::node_routes::NodeRoutes;
use kube::Api;
use kube_edge::cache::watch_labelled;
use kube_edge::{Cache, Installed, untyped, watch};
use model::{NodeName, ObjectKey};
use plan_cluster::World;
use plan_cluster::egress::{NodeReport, Observed};
use reconcile::WorkQueue;
use tokio::time::Instant;

use crate::key::Key;
use crate::routes_ready::heartbeats::Heartbeats;

/// How long a lost BGP session still counts. Graceful restart keeps the route meanwhile, and a move would break connections.
const RESTART: Duration = Duration::from_secs(8);

type Session = (NodeName, String);

pub(crate) struct EgressWatch {
    reports: Cache<NodeReport>,
    sessions: Cache<Option<Session>>,
    services: Cache<decode::ServiceAddresses>,
    api_servers: Cache<Vec<IpAddr>>,
    next_hops: Cache<Vec<IpAddr>>,
    heartbeats: [Heartbeats; 2],
    recent: Recent,
    queue: WorkQueue<Key>,
}

impl EgressWatch {
    pub(crate) fn start(
        client: &kube::Client,
        installed: &Installed,
        frr_namespace: &str,
        queue: &WorkQueue<Key>,
    ) -> Self {
        let wake = || {
            let queue = queue.clone();
            move || queue.enqueue(Key::EgressIps)
        };
        let changed = || {
            let wake = wake();
            move |_: Option<&ObjectKey>| wake()
        };
        let sessions = untyped::<BGPSessionState>(client.clone(), Some(frr_namespace));
        let slices = Api::namespaced(client.clone(), "default");
        Self {
            reports: installed.watch(
                untyped::<NodeRoutes>(client.clone(), None),
                None,
                decode::report,
                changed(),
            ),
            sessions: installed.watch(sessions, None, decode::established, changed()),
            services: watch(Api::all(client.clone()), None, decode::service, changed()),
            api_servers: watch_labelled(
                slices,
                "kubernetes.io/service-name=kubernetes",
                decode::endpoints,
                changed(),
            ),
            next_hops: watch(Api::all(client.clone()), None, decode::next_hops, changed()),
            heartbeats: [NODE_AGENT, FRR_AGENT]
                .map(|daemon| Heartbeats::of(daemon, client, wake())),
            recent: Recent::default(),
            queue: queue.clone(),
        }
    }

    /// `None` until every list has been answered.
    pub(crate) fn observe(&mut self, world: &World) -> Option<Observed> {
        fn refusal<T: Clone>(cache: &Cache<T>) -> Option<Option<u16>> {
            if cache.ready() {
                Some(None)
            } else {
                cache.refused().map(Some)
            }
        }
        refusal(&self.reports)
            .and(refusal(&self.sessions))
            .and(refusal(&self.next_hops))?;
        let mut observed = Observed::default();
        observed.unlisted = refusal(&self.services)?.or(refusal(&self.api_servers)?).map(|code| {
            format!("the cluster-manager cannot list Services and EndpointSlices (HTTP {code}); apply this version's roles")
        });
        let [agents, frr] = self.heartbeats.each_mut().map(|beats| {
            beats
                .silent_nodes()
                .or(beats.refused().map(|_| BTreeSet::new()))
        });
        (observed.silent, observed.silent_frr) = (agents?, frr?);
        observed.reports = self.reports.with(|all| {
            all.iter()
                .map(|(key, entry)| (key.name.as_str().into(), entry.value.clone()))
                .collect()
        });
        observed
            .reports
            .retain(|node, _| world.nodes.contains_key(node));
        observed.sessions = self.working_sessions();
        let requested = BTreeSet::from_iter(
            world
                .egress_requests
                .values()
                .flat_map(|request| &request.addresses),
        );
        observed.contested = owners(
            &self.services,
            &requested,
            "an external IP of Service",
            |own| &own.external,
        );
        observed.taken = owners(&self.services, &requested, "an address of Service", |own| {
            &own.allocated
        });
        observed.taken.extend(owners(
            &self.next_hops,
            &requested,
            "the next hop of node",
            |all| all,
        ));
        observed.taken.extend(owners(
            &self.api_servers,
            &requested,
            "an address of the API server, in EndpointSlice",
            |all| all,
        ));
        Some(observed)
    }

    fn working_sessions(&mut self) -> Option<BTreeSet<Session>> {
        let (up, is_reported) = self.sessions.with(|all| {
            (
                all.values()
                    .filter_map(|entry| entry.value.clone())
                    .collect(),
                !all.is_empty(),
            )
        });
        if self.recent.update(up, Instant::now()) {
            let queue = self.queue.clone();
            tokio::spawn(async move {
                tokio::time::sleep(RESTART).await;
                queue.enqueue(Key::EgressIps);
            });
        }
        is_reported.then(|| self.recent.0.keys().cloned().collect())
    }
}

/// Describes the objects that have one of the requested addresses.
fn owners<T: Clone>(
    cache: &Cache<T>,
    requested: &BTreeSet<&IpAddr>,
    what: &str,
    addresses: fn(&T) -> &Vec<IpAddr>,
) -> BTreeMap<IpAddr, String> {
    cache.with(|all| {
        let pairs = all
            .iter()
            .flat_map(|(key, entry)| addresses(&entry.value).iter().map(move |ip| (ip, key)));
        pairs
            .filter(|(ip, _)| requested.contains(ip))
            .map(|(ip, key)| (*ip, format!("{what} {key}")))
            .collect()
    })
}

/// The sessions that are up, and those that were lost within [`RESTART`], with the time of the loss.
#[derive(Default)]
struct Recent(BTreeMap<Session, Option<Instant>>);

impl Recent {
    /// Returns whether a session has just been lost.
    fn update(&mut self, up: BTreeSet<Session>, now: Instant) -> bool {
        let is_lost = self
            .0
            .iter()
            .any(|(session, lost)| lost.is_none() && !up.contains(session));
        self.0
            .retain(|_, lost| now < *lost.get_or_insert(now) + RESTART);
        self.0.extend(up.into_iter().map(|session| (session, None)));
        is_lost
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_session_counts_for_the_time_of_a_restart() {
        let (mut recent, start) = (Recent::default(), Instant::now());
        assert!(!recent.update([("n1".into(), "eth0".into())].into(), start));
        for (seconds, expected) in [(100, (true, 1)), (107, (false, 1)), (108, (false, 0))] {
            let is_lost = recent.update(BTreeSet::new(), start + Duration::from_secs(seconds));
            assert_eq!((is_lost, recent.0.len()), expected);
        }
    }
}
