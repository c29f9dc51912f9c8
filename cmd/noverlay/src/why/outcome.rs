//! Combines the flows of a connection and their routes into one answer.
//! In: the result for each address. Out: the state, the message, and the routes of the worst flow.
//! Invariant: a connection is broken only if every flow fails.

use anyhow::Context;

use super::answer::Answer;
use super::flow::{Connection, Flow, Port, Verdict};
use crate::diagnosis::State;

const LIMITS: &str =
    "No packet is sent, so the answer does not show whether a process listens on the port.";

pub(super) struct Outcome {
    pub(super) flow: Flow,
    pub(super) routes: Answer,
}

impl Outcome {
    fn state(&self) -> State {
        match (self.flow.verdict, self.routes.state) {
            (Verdict::Denied, _) | (_, State::Broken) => State::Broken,
            (Verdict::Unknown | Verdict::Partial, _) => State::Unknown,
            (Verdict::Allowed, routes) => routes,
        }
    }

    fn reason(&self) -> &str {
        let is_routing = match self.flow.verdict {
            Verdict::Denied => false,
            Verdict::Unknown | Verdict::Partial => self.routes.state == State::Broken,
            Verdict::Allowed => self.routes.state != State::Healthy,
        };
        let check = self
            .flow
            .deciding()
            .filter(|check| check.verdict != Verdict::Allowed || !check.policies.is_empty());
        check
            .filter(|_| !is_routing)
            .map_or(&self.routes.message, |check| &check.evidence)
    }
}

pub(super) fn combine(
    [from, to]: [&str; 2],
    port: Port,
    mut outcomes: Vec<Outcome>,
) -> anyhow::Result<Answer> {
    outcomes.sort_by_key(|outcome| match outcome.state() {
        State::Broken => 0,
        State::Unknown => 1,
        State::Degraded => 2,
        State::Healthy => 3,
    });
    let worst = outcomes
        .first()
        .with_context(|| format!("{to} has no address"))?;
    let failing = outcomes
        .iter()
        .filter(|o| o.state() == State::Broken)
        .count();
    let subject = format!("connections from {from} to {to} on {port}");
    let (state, summary) = match worst.state() {
        State::Broken if failing == outcomes.len() => (State::Broken, format!("{subject} fail")),
        State::Broken => (
            State::Degraded,
            format!(
                "{subject} fail for {failing} of {} addresses",
                outcomes.len()
            ),
        ),
        State::Unknown if outcomes.iter().all(|o| o.flow.verdict == Verdict::Allowed) => (
            State::Unknown,
            format!("{subject} are allowed, but their route is not verified"),
        ),
        State::Unknown => (
            State::Unknown,
            format!("cannot tell whether {subject} pass"),
        ),
        state @ (State::Healthy | State::Degraded) => (state, format!("{subject} pass")),
    };
    let mut answer = Answer {
        state,
        message: format!("{summary}: {}", worst.reason()),
        ..worst.routes.clone()
    };
    answer.notes.push(LIMITS.to_owned());
    let flows = outcomes.into_iter().map(|outcome| outcome.flow).collect();
    answer.connection = Some(Connection::new(port, flows));
    Ok(answer)
}
