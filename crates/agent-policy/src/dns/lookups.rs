//! Resolves the names without wildcards, for pods that keep an address for long or never look it up.

use std::hash::{BuildHasher, RandomState};
use std::net::SocketAddr;
use std::sync::Arc;

use agent_core::Context;
use api::reports::DNS_NAMES_RESOLVED;
use model::Cause;
use simple_dns::TYPE;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::client::{Client, IDLE};
use super::history::Seen;
use super::schedule::{Outcome, Schedule};
use super::state::State;

pub(super) fn report(context: &Context, problem: Option<String>) {
    agent_core::faults::report(
        context.readiness.faults(),
        (DNS_NAMES_RESOLVED, Cause::DnsLookupsFailing),
        problem,
    );
}

/// Never ends. `report` gets the current problem.
pub(super) async fn run(state: &State, report: impl Fn(Option<String>)) {
    let (mut groups, mut servers) = (state.groups.subscribe(), state.servers.subscribe());
    drop(servers.wait_for(Option::is_some).await);
    groups.mark_changed();
    let (client, mut schedule) = (Arc::new(Client::default()), Schedule::default());
    let mut lookups = JoinSet::new();
    loop {
        let now = Instant::now();
        let idle = client.close_idle(now).then_some(now + IDLE);
        for name in schedule.start(now) {
            let servers = servers.borrow().clone().unwrap_or_default();
            lookups.spawn(look_up(Arc::clone(&client), servers, name));
        }
        report(schedule.problem());
        let due = schedule.next(now).into_iter().chain(idle).min();
        tokio::select! {
            Ok(()) = groups.changed() => {
                let current = groups.borrow_and_update().clone().unwrap_or_default();
                schedule.set_groups(&current, Instant::now());
                state.addresses.send_if_modified(|all| {
                    all.resolved.retain(|name, _| schedule.has(name));
                    false
                });
            }
            Some(Ok((name, outcome))) = lookups.join_next() => finish(state, &mut schedule, &name, outcome),
            () = sleep_until(due.unwrap_or(now + super::name::LONGEST)) => {}
        }
    }
}

async fn look_up(client: Arc<Client>, servers: Vec<SocketAddr>, name: String) -> (String, Outcome) {
    let outcome = tokio::join!(
        client.look_up(&servers, &name, TYPE::A),
        client.look_up(&servers, &name, TYPE::AAAA)
    );
    (name, outcome.into())
}

fn finish(state: &State, schedule: &mut Schedule, name: &str, outcome: Outcome) {
    let now = Instant::now();
    let [low, high, ..] = RandomState::new().hash_one(name).to_le_bytes();
    schedule.finish(name, &outcome, now, u16::from_le_bytes([low, high]));
    if !schedule.has(name) {
        return;
    }
    let answers = outcome.into_iter().flatten().map(|answer| Seen {
        answer,
        at: now,
        is_authentic: true,
    });
    state.addresses.send_if_modified(|all| {
        let is_first = !all.resolved.contains_key(name);
        all.resolve(name, answers.collect(), now);
        is_first || !all.dirty.is_empty()
    });
}
