//! Probes the tunnels of Geneve networks in build mode, and reports them in the condition `TunnelsUp`.
//!
//! Not here: the targets (`plan_node::probing`), and scheduling and verdicts (`probes::tunnels`).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use api::reports::tunnels as report;
use daemon::Configuration;
use plan_node::probing::TunnelProbes;
use probes::frame::{self, Echo, Request};
use probes::tunnels::Tunnels;
use telemetry::{Condition, Faults, WarnOnce};
use tokio::sync::watch;

use super::Results;
use super::socket::PacketSocket;
use crate::keys::{ApiKey, Queues};
use crate::planned::Planned;

const INTERVAL: Duration = Duration::from_secs(2);
const IDENTIFIER: u16 = 0x6567;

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
    tunnels: Tunnels,
}

impl Task {
    /// Runs until the agent ends. The previous condition stays until there is a new result, so a restart writes nothing.
    pub(super) async fn run(mut self) {
        let (mut session, mut warned) = (None, WarnOnce::default());
        loop {
            let planned = self.planned.borrow_and_update().clone();
            let is_enabled = self
                .configuration
                .now()
                .settings
                .paths
                .probe_interval
                .is_some();
            let plan = planned.as_ref().and_then(|p| p.tunnel_probes.clone());
            let is_known = planned.is_some_and(|planned| !planned.awaits_lists);
            let Some(plan) = plan.filter(|_| is_enabled) else {
                session = None;
                if is_known {
                    self.publish(None);
                }
                if self.planned.changed().await.is_err() {
                    return;
                }
                continue;
            };
            session = match Session::follow(session, Arc::clone(&plan)).await {
                Ok(mut session) => {
                    session.round();
                    if let Some(lost) = session.tunnels.lost() {
                        self.publish(Some(report::Report::new(plan.network.clone(), lost)));
                    }
                    Some(session)
                }
                Err(error) => {
                    let network = &plan.network;
                    warned.warn(
                        (),
                        format!("cannot probe the tunnels of {network}: {error}"),
                    );
                    self.publish(None);
                    None
                }
            };
            tokio::time::sleep(INTERVAL).await;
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
        Ok(
            match before.filter(|old| origin(&old.plan) == origin(&plan)) {
                Some(old) => Self { plan, ..old },
                None => Self {
                    socket: PacketSocket::open(plan.port.index, IDENTIFIER).await?,
                    tunnels: Tunnels::default(),
                    plan,
                },
            },
        )
    }

    fn round(&mut self) {
        let replies = self.socket.drain(|_| {}).filter_map(|echo| match echo {
            Echo::Reply(sequence) => Some(sequence),
            Echo::Request(_) => None,
        });
        let replies = BTreeSet::from_iter(replies);
        let (plan, socket) = (&self.plan, &self.socket);
        self.tunnels
            .advance(&plan.peers, &replies, |address, sequence| {
                let request = Request {
                    source: (plan.port.mac, plan.source),
                    destination: (plan.port.router_mac, address),
                    identifier: IDENTIFIER,
                    sequence,
                    size: frame::SMALL,
                    ttl: frame::PODS_TTL,
                };
                let frame = request.encode();
                frame.is_some_and(|frame| socket.send(&frame).unwrap_or(false))
            });
    }
}
