//! Formats the answer of `noverlay why` for a terminal.
//! In: an answer. Out: text.
//! Invariant: text from objects is escaped and never cut, and color is never the only mark.
//! Not here: JSON and YAML (`output`).

use super::answer::{Answer, Direction, Step, StepState};
use super::flow::{Connection, Verdict};
use crate::diagnosis::State;
use crate::output::{Color, Tone};
use crate::status::escape;

/// The width of the mark, state and step columns.
const INDENT: usize = 30;
/// How many flows are shown without `-o wide`.
const FLOWS: usize = 4;

/// `wide` adds the advice of every failed step, not only of the first.
pub(super) fn text(answer: &Answer, color: Color, wide: bool) -> String {
    let (word, tone) = match answer.state {
        State::Healthy => ("Healthy", Tone::Good),
        State::Degraded => ("Degraded", Tone::Warning),
        State::Broken => ("Broken", Tone::Bad),
        State::Unknown => ("Unknown", Tone::Warning),
    };
    let mut out = color.paint(tone, word) + ": " + &escape::line(&answer.message);
    if let Some(connection) = &answer.connection {
        out += &flows(connection, color, wide);
    }
    for direction in &answer.directions {
        if direction
            .steps
            .iter()
            .all(|step| step.state == StepState::Skipped)
        {
            continue;
        }
        out += "\n";
        out += &escape::line(&format!("{} -> {}", direction.from, direction.to));
        for step in &direction.steps {
            out += &lines(direction, step, color, wide);
        }
    }
    out += "\n";
    for note in &answer.notes {
        out += &escape::line(note);
    }
    out
}

fn flows(connection: &Connection, color: Color, wide: bool) -> String {
    let (mut out, mut is_first) = (String::new(), true);
    let mut flows = connection
        .flows
        .iter()
        .filter(|flow| !flow.checks.is_empty());
    for flow in flows.by_ref().take(if wide { usize::MAX } else { FLOWS }) {
        let address = flow.address.map(|address| format!(" at {address}"));
        out += "\n";
        out += &escape::line(&format!(
            "{} to {}{}",
            connection.protocol,
            flow.to,
            address.unwrap_or_default()
        ));
        for check in &flow.checks {
            let state = match check.verdict {
                Verdict::Allowed => color.paint(Tone::Good, "passed "),
                Verdict::Denied | Verdict::Partial => color.paint(Tone::Bad, "FAILED "),
                Verdict::Unknown => color.paint(Tone::Warning, "unknown"),
            };
            let mark = if is_first && check.denial.is_some() {
                ">"
            } else {
                " "
            };
            out += &format!(
                "{mark} {state}  {:<19}{}",
                check.name,
                escape::line(&check.evidence)
            );
            if let Some(denial) = check.denial.as_ref().filter(|_| is_first || wide) {
                is_first = false;
                for (label, text) in [
                    ("Cause", denial.cause),
                    ("Fix", &denial.fix),
                    ("See", denial.docs),
                ] {
                    out += &format!("{:INDENT$}{label}: {}", "", escape::line(text));
                }
            }
        }
    }
    match flows.count() {
        0 => out,
        more => format!("{out}\nUse -o wide to see {more} more.\n"),
    }
}

fn lines(direction: &Direction, step: &Step, color: Color, wide: bool) -> String {
    let is_first = direction.first_failure == Some(step.step);
    let state = match step.state {
        StepState::Passed => color.paint(Tone::Good, "passed "),
        StepState::Failed => color.paint(Tone::Bad, "FAILED "),
        StepState::Unknown => color.paint(Tone::Warning, "unknown"),
        StepState::Skipped => "skipped".to_owned(),
    };
    let mark = if is_first { ">" } else { " " };
    let name = step.step.as_str();
    let mut out = format!("{mark} {state}  {name:<19}{}", escape::line(&step.evidence));
    let mut detail = |label: &str, text: Option<&String>| {
        if let Some(text) = text {
            out += &format!("{:INDENT$}{label}{}", "", escape::line(text));
        }
    };
    if is_first || (wide && step.has_failed()) {
        let cause = step.cause.as_ref().map(|cause| match &step.node {
            Some(node) => format!("{cause} on {node}"),
            None => cause.clone(),
        });
        detail("Cause: ", cause.as_ref());
        detail("Fix: ", step.fix.as_ref());
        detail("See: ", step.docs.as_ref());
    } else if step.state == StepState::Unknown {
        detail("", step.fix.as_ref());
    }
    out
}
