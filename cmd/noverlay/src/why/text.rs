//! Formats the answer of `noverlay why` for a terminal.
//! In: an answer. Out: text.
//! Invariant: text from objects is escaped and never cut, and color is never the only mark.
//! Not here: JSON and YAML (`output`).

use super::answer::{Answer, Direction, Step, StepState};
use crate::diagnosis::State;
use crate::output::{Color, Tone};
use crate::status::escape;

/// The width of the mark, state and step columns.
const INDENT: usize = 30;

/// `wide` adds the advice of every failed step, not only of the first.
pub(super) fn text(answer: &Answer, color: Color, wide: bool) -> String {
    let (word, tone) = match answer.state {
        State::Healthy => ("Healthy", Tone::Good),
        State::Degraded => ("Degraded", Tone::Warning),
        State::Broken => ("Broken", Tone::Bad),
        State::Unknown => ("Unknown", Tone::Warning),
    };
    let mut out = color.paint(tone, word) + ": " + &escape::line(&answer.message);
    for direction in &answer.directions {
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
