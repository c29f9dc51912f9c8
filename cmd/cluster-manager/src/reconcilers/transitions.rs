//! Drives the changes of transport and routing (`plan_cluster::transition`). Other keys write the result.
//!
//! The nodes' reports are watched, and polled every second, only while a change waits.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use api::frr_state::BGPSessionState;
use api::node_routes::{AGENT_READY, BUILT, NodeRoutes, NodeRoutesStatus, OVN_APPLIED};
use kube::core::DynamicObject;
use kube_edge::{Cache, untyped};
use model::NetworkName;
use model::intent::Condition;
use model::text::abridged;
use model::tunneling::{Role, Step};
use plan_cluster::World;
use plan_cluster::transition::{self, Evidence, Report, Transitions};
use reconcile::Action;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::ClusterReconciler;
use crate::caches::{SessionReport, decode_session};
use crate::key::Key;

const POLL: Duration = Duration::from_secs(1);
const LONGEST_TEXT: usize = 300;

/// The state of one term of leadership.
#[derive(Default)]
pub(super) struct State {
    transitions: Transitions,
    /// What each changing network waits for.
    pub(super) waiting: BTreeMap<NetworkName, String>,
    watches: Option<Watches>,
    /// The first pass, by the monotonic clock and since 1970.
    start: Option<(Instant, Duration)>,
}

struct Watches {
    reports: Cache<Report>,
    sessions: Cache<Option<SessionReport>>,
    /// Dropping it stops the timer.
    _timer: JoinSet<()>,
}

impl State {
    pub(super) fn condition(&self, world: &World, name: &str) -> Option<Condition> {
        let cudn = world.cudns.get(name)?;
        transition::condition(world, cudn, self.waiting.get(&cudn.network_name()))
    }

    fn now(&mut self) -> Duration {
        let start = || (Instant::now(), UNIX_EPOCH.elapsed().unwrap_or_default());
        let (instant, offset) = *self.start.get_or_insert_with(start);
        offset + instant.elapsed()
    }
}

impl ClusterReconciler {
    pub(super) fn advance_transitions(&mut self, world: &World) -> Action {
        let (evidence, now) = (self.transition_evidence(), self.transitions.now());
        let transitions = &mut self.transitions.transitions;
        transitions.set_probe_interval(self.settings.paths.probe_interval);
        let outcomes = transitions.advance(world, self.in_force.requested, &evidence, now);
        let mut waiting = BTreeMap::new();
        for (network, outcome) in outcomes {
            let state = outcome.in_force;
            if let Some(running) = world.running.get(&network).filter(|r| r.in_force != state) {
                let tunnel = state.tunneling.step.map(|step| step.to_string());
                tracing::info!(%network, transport = ?state.transport, tunnel, "the network takes its next step");
                self.worlds.put_in_force(&running.uid, state);
                if network.is_default() {
                    let mut settings = self.settings.clone();
                    settings.network.transport = state.transport;
                    self.run_with(settings);
                }
                self.clients.queue.resync();
            }
            waiting.extend(outcome.waiting.map(|why| (network, why)));
        }
        if waiting == self.transitions.waiting {
            return Action::NoChange;
        }
        let watches = self.transitions.watches.take();
        self.transitions.watches =
            (!waiting.is_empty()).then(|| watches.unwrap_or_else(|| self.watch_reports()));
        self.transitions.waiting = waiting;
        self.clients.queue.enqueue(Key::UserNetworks);
        self.clients.queue.enqueue(Key::Attachment);
        Action::Done
    }

    fn transition_evidence(&self) -> Evidence {
        let mut evidence = Evidence {
            has_fallback: self.settings.paths.has_fallback,
            has_probes: self.settings.paths.probe_interval.is_some(),
            ..Evidence::default()
        };
        if let Some(Watches {
            reports, sessions, ..
        }) = &self.transitions.watches
        {
            evidence.reports = reports.ready().then(|| {
                reports.with(|all| {
                    all.iter()
                        .map(|(key, e)| (key.name.as_str().into(), e.value.clone()))
                        .collect()
                })
            });
            evidence.sessions = sessions.with(|all| {
                let ends = all.values().filter_map(|e| Some(&e.value.as_ref()?.end));
                ends.filter(|end| end.state == "Established")
                    .map(|end| (end.node.clone(), end.peer))
                    .collect()
            });
        }
        evidence
    }

    fn watch_reports(&self) -> Watches {
        let (client, installed) = (&self.clients.client, &self.caches.installed);
        let (queue, mut timer) = (self.clients.queue.clone(), JoinSet::new());
        timer.spawn(async move {
            loop {
                tokio::time::sleep(POLL).await;
                queue.enqueue(Key::Transitions);
            }
        });
        let namespace = Some(self.settings.managed.frr_namespace.as_str());
        Watches {
            reports: installed.watch(
                untyped::<NodeRoutes>(client.clone(), None),
                None,
                decode_report,
                |_| (),
            ),
            sessions: installed.watch(
                untyped::<BGPSessionState>(client.clone(), namespace),
                None,
                decode_session,
                |_| (),
            ),
            _timer: timer,
        }
    }
}

fn decode_report(object: &DynamicObject) -> Report {
    let status = object.data.get("status").cloned().unwrap_or_default();
    let status: NodeRoutesStatus = serde_json::from_value(status).unwrap_or_default();
    let steps = status.tunnels.iter().filter_map(|entry| {
        let step = Step::parse(&entry.step)?;
        let waiting = doubt(&status, &entry.network, step.role).or_else(|| entry.waiting.clone());
        Some((
            entry.network.as_str().into(),
            (step, waiting.map(|why| abridged(&why, LONGEST_TEXT))),
        ))
    });
    steps.collect()
}

/// Why the node's choice of paths may not be in effect, or may not last.
fn doubt(status: &NodeRoutesStatus, network: &str, role: Role) -> Option<String> {
    let routes = status.networks.iter().find(|routes| routes.name == network);
    let mut conditions = status
        .conditions
        .iter()
        .chain(routes.into_iter().flat_map(|routes| &routes.conditions));
    let failing = conditions.find(|c| {
        [AGENT_READY, OVN_APPLIED, BUILT].contains(&c.type_.as_str()) && c.status != "True"
    });
    let is_retained = role == Role::Standby && routes.is_some_and(|routes| routes.retained > 0);
    let failing = failing.map(|c| format!("{} is {} ({})", c.type_, c.status, c.reason));
    failing.or_else(|| is_retained.then(|| "withdrawn routes are still retained".to_owned()))
}
