//! The results of `noverlay check`, and their text form.
//! In: named checks. Out: a report for JSON and YAML, and text.
//! Invariant: a warning or failure has a fix and a link, and a check that could not run says why.
//! Not here: the checks themselves.

use serde::Serialize;

use crate::diagnosis::Finding;
use crate::output::{Color, Tone};
use crate::status::escape;
use crate::why::Section;
use crate::why::causes::message_of;

/// How many findings of one check the text shows without `-o wide`.
const SHOWN: usize = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(super) enum CheckState {
    Passed,
    Warning,
    Failed,
    NotChecked,
}

/// What a check found.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Outcome {
    pub(super) state: CheckState,
    pub(super) message: String,
    /// What to do. For a check that could not run, how to check by hand.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) fix: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) docs: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) findings: Vec<Finding>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Check {
    pub(super) group: &'static str,
    pub(super) name: &'static str,
    #[serde(flatten)]
    pub(super) outcome: Outcome,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Report {
    /// The worst of Passed, Warning and Failed.
    pub(super) state: CheckState,
    pub(super) message: String,
    pub(super) checks: Vec<Check>,
}

impl Outcome {
    fn new(state: CheckState, message: String) -> Self {
        Self {
            state,
            message,
            fix: None,
            docs: None,
            findings: Vec::new(),
        }
    }

    pub(super) fn passed(message: impl Into<String>) -> Self {
        Self::new(CheckState::Passed, message.into())
    }

    pub(super) fn not_checked(reason: impl Into<String>) -> Self {
        Self::new(CheckState::NotChecked, reason.into())
    }

    pub(super) fn failed(
        message: impl Into<String>,
        fix: impl Into<String>,
        section: Section,
    ) -> Self {
        Self {
            docs: Some(section.link()),
            ..Self::new(CheckState::Failed, message.into()).fix(fix)
        }
    }

    /// A failure with the text of the most important finding, or `None` without findings.
    pub(super) fn of_findings(findings: Vec<Finding>) -> Option<Self> {
        let first = findings.first()?.clone();
        let message = message_of(&first);
        Some(Self {
            fix: Some(first.fix),
            docs: Some(first.docs),
            findings,
            ..Self::new(CheckState::Failed, message)
        })
    }

    /// Makes a failure a warning.
    pub(super) fn warning(mut self) -> Self {
        self.state = CheckState::Warning;
        self
    }

    pub(super) fn fix(mut self, fix: impl Into<String>) -> Self {
        self.fix = Some(fix.into());
        self
    }
}

/// The checks of one group.
pub(super) fn group<const N: usize>(
    group: &'static str,
    checks: [(&'static str, Outcome); N],
) -> Vec<Check> {
    let check = |(name, outcome)| Check {
        group,
        name,
        outcome,
    };
    checks.map(check).into()
}

impl Report {
    pub(super) fn new(checks: Vec<Check>) -> Self {
        let count = |state| checks.iter().filter(|c| c.outcome.state == state).count();
        let (failed, warned) = (count(CheckState::Failed), count(CheckState::Warning));
        let state = match (failed, warned) {
            (0, 0) => CheckState::Passed,
            (0, _) => CheckState::Warning,
            _ => CheckState::Failed,
        };
        let message = format!(
            "{} passed, {warned} with a warning, {failed} failed, {} not checked",
            count(CheckState::Passed),
            count(CheckState::NotChecked)
        );
        Self {
            state,
            message,
            checks,
        }
    }

    /// `wide` shows all findings.
    pub(super) fn text(&self, color: Color, wide: bool) -> String {
        let width = self.checks.iter().map(|c| c.name.len()).max().unwrap_or(0);
        let mut out = String::new();
        for checks in self.checks.chunk_by(|a, b| a.group == b.group) {
            out += &escape::line(checks.first().map_or("", |check| check.group));
            for check in checks {
                let state = label(check.outcome.state, color);
                let message = escape::line(&check.outcome.message);
                out += &format!("  {state}  {:width$}  {message}", check.name);
                for line in details(&check.outcome, wide) {
                    out += &format!("{:1$}{2}", "", width + 17, escape::line(&line));
                }
            }
            out += "\n";
        }
        let summary = match self.state {
            CheckState::Failed => color.paint(Tone::Bad, "Failed"),
            CheckState::Warning => color.paint(Tone::Warning, "Warning"),
            CheckState::Passed | CheckState::NotChecked => color.paint(Tone::Good, "Passed"),
        };
        out + &summary + ": " + &escape::line(&self.message)
    }
}

fn label(state: CheckState, color: Color) -> String {
    match state {
        CheckState::Passed => color.paint(Tone::Good, "passed     "),
        CheckState::Warning => color.paint(Tone::Warning, "warning    "),
        CheckState::Failed => color.paint(Tone::Bad, "FAILED     "),
        CheckState::NotChecked => "not checked".to_owned(),
    }
}

/// The lines below a check's message.
fn details(outcome: &Outcome, wide: bool) -> Vec<String> {
    let label = match outcome.state {
        CheckState::Failed | CheckState::Warning => "Fix: ",
        CheckState::Passed | CheckState::NotChecked => "",
    };
    let mut lines = Vec::from_iter(outcome.fix.iter().map(|fix| format!("{label}{fix}")));
    lines.extend(outcome.docs.iter().map(|docs| format!("See: {docs}")));
    let shown = if wide { usize::MAX } else { SHOWN };
    let mut advice = outcome.fix.as_ref();
    for finding in outcome.findings.iter().take(shown).skip(1) {
        lines.push(message_of(finding));
        if advice.replace(&finding.fix) != Some(&finding.fix) {
            lines.push(format!("Fix: {}", finding.fix));
            lines.push(format!("See: {}", finding.docs));
        }
    }
    let omitted = outcome.findings.len().saturating_sub(shown);
    lines.extend((omitted > 0).then(|| format!("and {omitted} more; -o wide shows all")));
    lines
}
