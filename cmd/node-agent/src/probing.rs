//! Probes the paths to other nodes' pods.
//! In: the plan's targets, the imports' routes, and captured frames. Out: probes, and their results by a watch channel.
//! Invariant: sockets are drained before a probe is counted as lost, so a stalled agent does not report its own delay.
//! Not here: scheduling and verdicts (`probes`), and which path is used (`plan_node::adopt::selection`).

mod confirmation;
mod network;
mod protocols;
pub(crate) mod results;
pub(crate) mod socket;
mod targets;
mod tunnels;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;

use daemon::{Configuration, Daemon};
use model::path::PodPath;
use model::{NetworkName, NodeName, Prefix};
use plan_node::adopt::silent_peers;
use probes::frame::Echo;
use probes::{Kind, Prober, Sent, Sighting};
use settings::OvnTopology;
use tokio::sync::watch;
use tokio::time::Instant;

use self::confirmation::{Confirmed, Requests};
use self::network::Network;
pub(crate) use self::results::{NetworkResults, Results};
use self::socket::PacketSocket;
use crate::health::Health;
use crate::keys::{ApiKey, Queues};
use crate::loops::import::Reports;
use crate::metrics::ProbeMetrics;
use crate::planned::{FactsChanged, Planned};
use crate::sources::Sources;

/// The longest sleep, which bounds the delay of retries and renewals.
const IDLE: Duration = Duration::from_secs(1);
/// Results are published at most this often, and take at most a tenth of the time.
const PUBLISH_INTERVAL: Duration = Duration::from_millis(100);

/// Creates the channel for results.
pub(crate) fn channel() -> watch::Sender<Results> {
    watch::Sender::new(Results::default())
}

/// Starts the prober. A change of its results causes a new report, and a new plan if traffic has a choice of paths.
pub(crate) fn start(
    daemon: &mut Daemon,
    sources: &Sources,
    planned: watch::Receiver<Option<Arc<Planned>>>,
    reports: watch::Receiver<Reports>,
) -> Result<ProbeMetrics, prometheus::Error> {
    let metrics = ProbeMetrics::new(&daemon.registry)?;
    let is_adopt = sources.settings.ovn.topology == OvnTopology::Adopt;
    let (requests, requested) = watch::channel(Requests::new());
    let (answers, confirmed) = watch::channel(Confirmed::default());
    let confirmations = confirmation::run(sources.frr(), requested, answers);
    daemon.spawn_source("route confirmations", confirmations);
    let tunnels = tunnels::Task {
        configuration: sources.configuration.clone(),
        planned: planned.clone(),
        results: sources.probes.clone(),
        queues: sources.queues.clone(),
        faults: daemon.readiness.faults().clone(),
    };
    daemon.spawn_source("tunnel probes", tunnels.run());
    let context = Context {
        configuration: sources.configuration.clone(),
        planned,
        reports,
        requests,
        confirmed,
        health: sources.health.subscribe(),
        results: sources.probes.clone(),
        metrics: metrics.clone(),
        facts: sources.facts.clone(),
        is_adopt,
        queues: sources.queues.clone(),
    };
    daemon.spawn_source("probes", run(context, daemon.readiness.faults().clone()));
    Ok(metrics)
}

/// The prober's connections to the rest of the agent.
struct Context {
    configuration: Configuration,
    planned: watch::Receiver<Option<Arc<Planned>>>,
    reports: watch::Receiver<Reports>,
    requests: watch::Sender<Requests>,
    confirmed: watch::Receiver<Confirmed>,
    health: watch::Receiver<Health>,
    results: watch::Sender<Results>,
    metrics: ProbeMetrics,
    facts: FactsChanged,
    is_adopt: bool,
    queues: Queues,
}

struct Task {
    context: Context,
    prober: Prober,
    start: Instant,
    identifier: u16,
    networks: BTreeMap<NetworkName, Network>,
    /// Captures requests that leave the host. It taps all of the host's traffic, so it is open only while a host path loses probes.
    bridge: Option<(u32, PacketSocket)>,
    unpublished: BTreeSet<NetworkName>,
    publish_at: Instant,
    /// OVN may not have applied the address sets.
    is_stalled: bool,
    silent_nodes: BTreeSet<NodeName>,
}

/// Runs until the agent ends.
async fn run(context: Context, faults: telemetry::Faults) {
    let random = RandomState::new();
    let [high, low, ..] = random.hash_one(0_u8).to_be_bytes();
    let mut task = Task {
        context,
        prober: Prober::new(IDLE, random.hash_one(1_u8)),
        start: Instant::now(),
        identifier: u16::from_be_bytes([high, low]),
        networks: BTreeMap::new(),
        bridge: None,
        unpublished: BTreeSet::new(),
        publish_at: Instant::now(),
        is_stalled: false,
        silent_nodes: BTreeSet::new(),
    };
    let mut rounds = protocols::Rounds::new(
        faults,
        u16::try_from(random.hash_one(2_u8) >> 48).unwrap_or_default(),
    );
    task.read_inputs();
    loop {
        task.receive();
        task.prepare().await;
        task.send();
        rounds.run(&mut task.networks, &task.prober);
        task.publish();
        let wake = task.next_wake();
        tokio::select! {
            Ok(()) = task.context.planned.changed() => task.read_inputs(),
            Ok(()) = task.context.reports.changed() => task.read_inputs(),
            Ok(()) = task.context.confirmed.changed() => task.read_confirmations(),
            Ok(()) = task.context.health.changed() => task.read_health(),
            () = tokio::time::sleep_until(wake) => {}
        }
    }
}

fn hold_expiring(prober: &mut Prober, name: &NetworkName, network: &mut Network, by: &Confirmed) {
    let is_confirmed = |route: &Prefix| by.contains(name, route);
    let expiring = targets::expiring(&network.plan, &network.routes, is_confirmed);
    prober.set_expiring(name, &targets::held(&network.plan, &expiring));
    network.expiring = Arc::new(expiring);
}

impl Task {
    /// A change of the configuration also arrives here, because it causes a new plan.
    fn read_inputs(&mut self) {
        let Some(planned) = self.context.planned.borrow_and_update().clone() else {
            return;
        };
        let reports = self.context.reports.borrow_and_update().clone();
        let settings = self.context.configuration.config().paths;
        self.prober
            .set_interval(settings.probe_interval.unwrap_or(IDLE));
        let (plan, now) = (&planned.plan, self.start.elapsed());
        let is_enabled = settings.probe_interval.is_some();
        self.networks.retain(|name, _| {
            let is_planned = plan.probing.contains_key(name) || plan.unknown.contains(name);
            if !(is_enabled && is_planned) {
                self.prober.set_targets(name, &BTreeMap::new(), now);
            }
            is_enabled && is_planned
        });
        for (name, probes) in plan.probing.iter().filter(|_| is_enabled) {
            let Some(routes) = reports.get(name).map(|report| &report.peers) else {
                continue;
            };
            let new = || Network::new(Arc::clone(probes), Arc::clone(routes));
            let network = self.networks.entry(name.clone()).or_insert_with(new);
            network.update(probes, routes, !plan.without_tunnel.contains(name));
        }
        if self.silent_nodes != planned.silent_nodes {
            self.silent_nodes.clone_from(&planned.silent_nodes);
            self.unpublished.extend(self.networks.keys().cloned());
        }
        self.prober.set_damping(self.has_fallback());
        let requests = self.networks.iter().filter_map(|(name, network)| {
            let request = targets::to_confirm(&network.plan, &network.routes)?;
            Some((name.clone(), request))
        });
        self.context.requests.send_replace(requests.collect());
    }

    fn read_confirmations(&mut self) {
        let confirmed = self.context.confirmed.borrow_and_update();
        for (name, network) in &mut self.networks {
            hold_expiring(&mut self.prober, name, network, &confirmed);
        }
    }

    fn has_fallback(&self) -> bool {
        self.context.is_adopt
            || self
                .networks
                .values()
                .any(|network| network.plan.fallback.is_some())
    }

    fn read_health(&mut self) {
        self.is_stalled = self.context.health.borrow_and_update().is_ovn_impaired();
        self.unpublished.extend(self.networks.keys().cloned());
    }

    fn receive(&mut self) {
        let now = self.start.elapsed();
        let awaiting = self.prober.awaiting();
        let networks = self
            .networks
            .iter_mut()
            .filter(|(name, _)| awaiting.contains(name));
        let on_ports = networks
            .flat_map(|(_, network)| network.drain())
            .map(|echo| match echo {
                Echo::Request(sequence) => (sequence, Sighting::EnteredHost),
                Echo::Reply(sequence) => (sequence, Sighting::Reply),
            });
        let on_bridge = self
            .bridge
            .iter()
            .flat_map(|(_, socket)| socket.drain(|_| {}));
        let on_bridge = on_bridge.filter_map(|echo| match echo {
            Echo::Request(sequence) => Some((sequence, Sighting::LeftHost)),
            Echo::Reply(_) => None,
        });
        let mut answered = 0;
        for (sequence, sighting) in on_bridge.chain(on_ports) {
            answered += u64::from(self.prober.observe(sequence, sighting, now));
        }
        self.context.metrics.count("answered", answered);
        self.context.metrics.count("lost", self.prober.expire(now));
    }

    /// Opens sockets, renews neighbor entries, and gives the prober its targets.
    async fn prepare(&mut self) {
        let losing = self.prober.losing();
        let losing = losing.filter(|(_, (_, kind))| *kind == Kind::Path(PodPath::Host));
        let losing: BTreeSet<NetworkName> = losing.map(|(name, _)| name.clone()).collect();
        let mut bridge = None;
        for (name, network) in &mut self.networks {
            if let Some(targets) = network.prepare(self.identifier).await {
                self.prober
                    .set_targets(name, &targets, self.start.elapsed());
                let confirmed = self.context.confirmed.borrow();
                hold_expiring(&mut self.prober, name, network, &confirmed);
            }
            network.renew_neighbors(losing.contains(name)).await;
            network.announce_mac(self.identifier).await;
            let is_captured = losing.contains(name) && !network.plan.has_other_links;
            bridge = bridge.or(network.plan.bridge.filter(|_| is_captured));
        }
        if bridge != self.bridge.as_ref().map(|(index, _)| *index) {
            self.bridge = None;
            if let Some(index) = bridge {
                // Without it, a failure only has a less specific cause.
                let socket = PacketSocket::open(index, self.identifier).await;
                self.bridge = socket.ok().map(|socket| (index, socket));
            }
        }
    }

    fn send(&mut self) {
        let bridge = self.bridge.as_ref().map(|(index, _)| *index);
        self.prober.send_due(self.start.elapsed(), |probe| {
            let network = self.networks.get_mut(&probe.network)?;
            if !network.send(probe, self.identifier) {
                self.context.metrics.count("failed", 1);
                return None;
            }
            Some(Sent {
                at: self.start.elapsed(),
                is_egress_captured: bridge.is_some() && bridge == network.plan.bridge,
            })
        });
    }

    fn publish(&mut self) {
        self.unpublished.append(&mut self.prober.take_changed());
        let began = Instant::now();
        if self.unpublished.is_empty() || began < self.publish_at {
            return;
        }
        let before = self.context.results.borrow().networks.clone();
        let mut after = before.clone();
        for name in std::mem::take(&mut self.unpublished) {
            let previous = after.remove(&name).unwrap_or_default();
            if let Some(network) = self.networks.get_mut(&name) {
                let mut verdicts = self.prober.verdicts(&name);
                if network.has_tunnel {
                    let (owners, silent) = (&network.plan.owners, &self.silent_nodes);
                    let failed = self.prober.failed_tunnels(&name).collect();
                    silent_peers::hold(&mut verdicts, owners, silent, &failed);
                }
                if let Some(targets) = network.follow(&verdicts, self.is_stalled) {
                    self.prober
                        .set_targets(&name, &targets, self.start.elapsed());
                }
                let pods = self.prober.pod_verdicts(&name);
                let mut results = NetworkResults::new(
                    network,
                    verdicts,
                    &pods,
                    self.prober.failed_tunnels(&name),
                );
                if let Some(fallback) = &network.plan.fallback {
                    results.add_fallback(
                        fallback,
                        self.prober.verdicts_of(&name, Kind::Tunnel),
                        &pods,
                    );
                }
                results.log_changes(&name, &previous);
                after.insert(name, results);
            }
        }
        if after != before {
            self.context
                .results
                .send_modify(|results| results.networks = after);
            if self.has_fallback() {
                self.context.facts.note();
            }
            self.context.queues.api.enqueue(ApiKey::Report);
        }
        self.publish_at = began + PUBLISH_INTERVAL.max(began.elapsed() * 10);
    }

    fn next_wake(&self) -> Instant {
        let probe = self.prober.next_wake(self.start.elapsed());
        let publish = (!self.unpublished.is_empty()).then_some(self.publish_at);
        let due = probe.map(|at| self.start + at).into_iter().chain(publish);
        due.fold(Instant::now() + IDLE, Instant::min)
    }
}
