//! Build mode: changes the transport or routing of a running network without cutting pods off.
//!
//! Every change passes through the tunnels. The fallback and a drain use the same steps, and stay at `standby`.
//!
//! ```text
//!  old transport -> preferred -- all on tunnels --> new transport -> standby -- all on the underlay --> no tunnels
//! ```

mod conditions;

use std::collections::BTreeMap;
use std::time::Duration;

use model::NetworkName;
use model::intent::Condition;
use model::network::{InForce, Routing, Transport};
use model::tunneling::{Original, Role, Step};
use model::user_network::ClusterUserDefinedNetwork;

pub use conditions::{Evidence, Report};

use crate::world::World;

/// How long the conditions of a step must hold. OVN and FRR apply what they were given meanwhile, and probes notice a lost route.
pub const SETTLE: Duration = Duration::from_secs(10);
/// The part of [`SETTLE`] that probes need at the default interval.
const DETECTION: Duration = Duration::from_secs(2);
/// A node sends at most 50 probes a second, and up to two to each subnet in a round.
const PROBED_SUBNETS_PER_SECOND: usize = 25;

/// The type of the condition on ClusterUserDefinedNetworks, and its reason if it is True.
pub const CONDITION: &str = "TransportInForce";
/// Its reason during a change.
pub const CHANGING: &str = model::Cause::TransportChanging.name();

/// The result for one network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    /// What the nodes are to run now.
    pub in_force: InForce,
    /// What an unfinished change waits for.
    pub waiting: Option<String>,
}

enum Next {
    Stay,
    Wait(String),
    Now(Option<Role>),
    /// After [`SETTLE`].
    Settled(Transport, Option<Role>),
}

/// Remembers since when each network's step could end.
#[derive(Debug, Default)]
pub struct Transitions {
    ready: BTreeMap<NetworkName, Duration>,
    probe_interval: Duration,
}

impl Transitions {
    /// Prolongs [`SETTLE`] by the time that probes at this interval need to notice a lost route.
    pub fn set_probe_interval(&mut self, interval: Option<Duration>) {
        self.probe_interval = interval.unwrap_or_default();
    }

    /// A lost route can go unnoticed for four intervals, plus one round of all networks' probes at the rate limit.
    fn settle_time(&self, world: &World) -> Duration {
        if self.probe_interval.is_zero() {
            return SETTLE;
        }
        let nodes = world.nodes.values().filter_map(|node| node.subnets.known());
        let subnets: usize = nodes.flat_map(|all| all.values()).map(Vec::len).sum();
        let round = Duration::from_secs((subnets / PROBED_SUBNETS_PER_SECOND) as u64);
        SETTLE + (self.probe_interval * 4).saturating_sub(DETECTION) + round
    }

    /// Takes at most one step for each network. `default` is the default network's requested transport. `now` must not decrease,
    /// and should count from 1970, so that a new leader does not repeat a serial number.
    pub fn advance(
        &mut self,
        world: &World,
        default: Transport,
        evidence: &Evidence,
        now: Duration,
    ) -> BTreeMap<NetworkName, Outcome> {
        let before = std::mem::take(&mut self.ready);
        let mut settle = None;
        let mut outcomes = BTreeMap::new();
        for (name, running) in world
            .running
            .iter()
            .filter(|(_, running)| running.is_attached)
        {
            let mut state = running.in_force;
            let requested = name.is_default().then_some(default).or(running.requested);
            let requested = requested.unwrap_or(state.transport);
            let differs = requested.routing() != state.transport.routing();
            if !differs && !name.is_default() {
                switch(&mut state, requested);
            }
            let obstacle = differs
                .then(|| evidence.obstacle(world, name, state.transport, requested))
                .flatten();
            let target = (differs && obstacle.is_none()).then_some(requested);
            let waiting = match next(world, name, state, target, evidence) {
                Next::Stay => None,
                Next::Wait(why) => Some(why),
                Next::Now(role) => {
                    enter(&mut state, role, now);
                    target.map(|_| "the nodes are moving to the tunnels".to_owned())
                }
                Next::Settled(transport, role) => {
                    let settle = *settle.get_or_insert_with(|| self.settle_time(world));
                    let since = before.get(name).copied().unwrap_or(now);
                    if now.saturating_sub(since) >= settle {
                        switch(&mut state, transport);
                        enter(&mut state, role, now);
                    } else {
                        self.ready.insert(name.clone(), since);
                    }
                    Some(format!(
                        "all nodes must stay ready for {} s",
                        settle.as_secs()
                    ))
                }
            };
            let waiting = obstacle
                .or(waiting)
                .map(|why| format!("{} is waiting: {why}", goal(differs, requested)));
            outcomes.insert(
                name.clone(),
                Outcome {
                    in_force: state,
                    waiting,
                },
            );
        }
        outcomes
    }
}

/// `target` is the transport to change to, if any.
fn next(
    world: &World,
    name: &NetworkName,
    state: InForce,
    target: Option<Transport>,
    evidence: &Evidence,
) -> Next {
    let confirmed = |step, then| {
        evidence
            .unconfirmed(world, name, step)
            .map_or(then, Next::Wait)
    };
    let is_routed = state.transport.no_overlay().is_some();
    let needs_tunnels =
        is_routed && (evidence.needs_tunnels(world) || crate::egress::uses(world, name));
    match (target, state.tunneling.step) {
        (Some(target), Some(step)) if step.role == Role::Preferred => {
            // The old routes would still answer probes for a while.
            let role = if is_routed {
                Role::Preferred
            } else {
                Role::Standby
            };
            let then = Next::Settled(target, target.no_overlay().map(|_| role));
            confirmed(
                step,
                conditions::old_advertisement(world, name, state.transport)
                    .map_or(then, Next::Wait),
            )
        }
        (Some(_), _) => Next::Now(Some(Role::Preferred)),
        (None, None) if needs_tunnels => Next::Now(Some(Role::Standby)),
        (None, None) => Next::Stay,
        (None, Some(_)) if !is_routed => Next::Now(None),
        (None, Some(step)) => match step.role {
            Role::Preferred => evidence.old_session(world).map_or(
                Next::Settled(state.transport, Some(Role::Standby)),
                Next::Wait,
            ),
            Role::Standby if needs_tunnels => Next::Stay,
            Role::Standby => confirmed(step, Next::Settled(state.transport, None)),
        },
    }
}

fn switch(state: &mut InForce, transport: Transport) {
    if transport != state.transport {
        state
            .tunneling
            .original
            .get_or_insert(Original::of(state.transport));
        state.transport = transport;
    }
}

fn enter(state: &mut InForce, role: Option<Role>, now: Duration) {
    let serial = now.as_secs();
    state.tunneling.step = role.map(|role| Step { role, serial });
}

fn goal(differs: bool, requested: Transport) -> &'static str {
    match (differs, requested.routing()) {
        (false, _) => "the move from the tunnels to the underlay",
        (true, None) => "the change to Geneve",
        (true, Some(Routing::Managed)) => "the change to no-overlay with managed routing",
        (true, Some(Routing::Unmanaged)) => "the change to no-overlay with unmanaged routing",
    }
}

/// The condition of a ClusterUserDefinedNetwork that is changing, has changed, or requests a change.
#[must_use]
pub fn condition(
    world: &World,
    cudn: &ClusterUserDefinedNetwork,
    waiting: Option<&String>,
) -> Option<Condition> {
    let running = world.running.get(&cudn.network_name());
    let is_pending =
        running.is_some_and(|r| r.requested.is_some_and(|t| t != r.in_force.transport));
    let (reason, message) = match (&cudn.annotated, waiting) {
        (Some(Err(why)), _) => (
            "NoOverlayAnnotationInvalid",
            format!("{why}; the network keeps its transport"),
        ),
        (_, Some(why)) => (CHANGING, why.clone()),
        _ if is_pending => (
            CHANGING,
            "the change is waiting for a NetworkAttachmentDefinition that is not being deleted"
                .to_owned(),
        ),
        (None, None) if running?.in_force.tunneling.original.is_none() => return None,
        (_, None) => (CONDITION, "the requested transport is in force".to_owned()),
    };
    Some(
        Condition {
            kind: CONDITION,
            status: reason == CONDITION,
            reason: reason.to_owned(),
            message,
        }
        .fitted(),
    )
}

#[cfg(test)]
mod tests;
