//! Probes the tunnels of Geneve networks in build mode, and reports them in the condition `TunnelsUp`.
//!
//! Not here: the targets (`plan_node::probing`), and scheduling and verdicts (`probes::tunnels`).

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use api::reports::tunnels as report;
use daemon::Configuration;
use plan_node::probing::TunnelProbes;
use probes::frame::{self, Echo, Request};
use probes::tunnels::{Round, Rounds};
use telemetry::{Condition, Faults, WarnOnce};
use tokio::sync::watch;

use super::results::Results;
use super::socket::PacketSocket;
use crate::keys::{ApiKey, Queues};
use crate::planned::Planned;

/// A round takes `probe-interval` within these limits, so that busy nodes can be given more time.
const SHORTEST_ROUND: Duration = Duration::from_secs(2);
const LONGEST_ROUND: Duration = Duration::from_secs(4);

/// The task's connections to the rest of the agent.
pub(super) struct Task {
    pub(super) configuration: Configuration,
    pub(super) planned: watch::Receiver<Option<Arc<Planned>>>,
    pub(super) results: watch::Sender<Results>,
    pub(super) queues: Queues,
    pub(super) faults: Faults,
}

/// The probes from one management port.
struct Session {
    plan: Arc<TunnelProbes>,
    socket: PacketSocket,
    /// Random, like `offset`, so that a tenant's pods can neither forge replies nor fill the socket.
    identifier: u16,
    /// It is added to the sequence numbers.
    offset: u64,
    rounds: Rounds,
}

impl Task {
    /// Runs until the agent ends. The previous condition stays until there is a new result, so a restart writes nothing.
    pub(super) async fn run(mut self) {
        let (mut session, mut warned) = (None, WarnOnce::default());
        loop {
            let planned = self.planned.borrow_and_update().clone();
            let interval = self.configuration.config().paths.probe_interval;
            let plan = planned.as_ref().and_then(|p| p.tunnel_probes.clone());
            let is_known = planned.is_some_and(|planned| !planned.awaits_lists);
            let Some((plan, interval)) = plan.zip(interval) else {
                session = None;
                if is_known {
                    self.publish(None);
                }
                if self.planned.changed().await.is_err() {
                    return;
                }
                continue;
            };
            let network = &plan.network;
            let mut unable = |why: &str| {
                warned.warn((), format!("cannot probe the tunnels of {network}: {why}"));
                self.publish(None);
            };
            session = match Session::follow(session, Arc::clone(&plan)).await {
                Ok(mut session) => {
                    let round = session.round();
                    if matches!(round, Round::RouterSilent | Round::Lost(_)) {
                        self.publish_answers(session.rounds.answering());
                    }
                    match round {
                        Round::RouterSilent => unable("this node's router does not answer"),
                        Round::NoPeers => self.publish(None),
                        Round::Lost(lost) => {
                            warned.clear(&());
                            self.publish(Some(report::Report::new(network.clone(), lost)));
                        }
                        Round::Pending | _ => {}
                    }
                    Some(session)
                }
                Err(error) => {
                    unable(&error.to_string());
                    None
                }
            };
            tokio::time::sleep(interval.clamp(SHORTEST_ROUND, LONGEST_ROUND)).await;
        }
    }

    fn publish_answers(&self, nodes: BTreeSet<model::NodeName>) {
        let nodes = Some(Arc::new(nodes));
        if self.results.borrow().tunnel_answers != nodes {
            self.results
                .send_modify(|results| results.tunnel_answers = nodes);
        }
    }

    fn publish(&self, report: Option<report::Report>) {
        let condition = report.iter().map(|report| report.encode(Condition::new));
        self.faults
            .set_conditions(report::CONDITION, condition.collect());
        let before = self.results.borrow().tunnels.clone();
        if before == report {
            return;
        }
        let has_lost = |report: &&report::Report| !report.lost.is_empty();
        if let Some(report) = report.as_ref().filter(has_lost) {
            tracing::warn!("tunnels are down: {}", report.message());
        } else if before.as_ref().filter(has_lost).is_some() {
            tracing::info!("no tunnel is reported as down");
        }
        self.results.send_modify(|results| results.tunnels = report);
        self.queues.api.enqueue(ApiKey::Report);
    }
}

impl Session {
    /// Continues the session if its port and address are still those of the plan.
    async fn follow(before: Option<Self>, plan: Arc<TunnelProbes>) -> std::io::Result<Self> {
        let origin = |plan: &TunnelProbes| (plan.port.index, plan.source);
        if let Some(old) = before.filter(|old| origin(&old.plan) == origin(&plan)) {
            return Ok(Self { plan, ..old });
        }
        let random = RandomState::new();
        let [high, low, ..] = random.hash_one(0_u8).to_be_bytes();
        let identifier = u16::from_be_bytes([high, low]);
        Ok(Self {
            socket: PacketSocket::open(plan.port.index, identifier).await?,
            identifier,
            offset: random.hash_one(1_u8),
            rounds: Rounds::default(),
            plan,
        })
    }

    fn round(&mut self) -> Round {
        let replies = self.socket.drain(|_| {}).filter_map(|echo| match echo {
            Echo::Reply(sequence) => Some(sequence.wrapping_sub(self.offset)),
            Echo::Request(_) => None,
        });
        let replies = BTreeSet::from_iter(replies);
        let mut rounds = std::mem::take(&mut self.rounds);
        let send = |address, sequence| self.send(address, sequence);
        let round = rounds.advance(self.plan.router, &self.plan.peers, replies, send);
        self.rounds = rounds;
        round
    }

    fn send(&self, address: IpAddr, sequence: u64) -> bool {
        let request = Request {
            source: (self.plan.port.mac, self.plan.source),
            destination: (self.plan.port.router_mac, address),
            identifier: self.identifier,
            sequence: sequence.wrapping_add(self.offset),
            size: frame::SMALL,
            ttl: frame::PODS_TTL,
        };
        let frame = request.encode();
        frame.is_some_and(|frame| self.socket.send(&frame).unwrap_or(false))
    }
}
