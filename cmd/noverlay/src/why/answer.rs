//! The answer of `noverlay why`, as JSON and YAML show it.
//! In: the results of the steps. Out: plain data.
//! Invariant: a failed step always has a cause, a fix and a link.
//! Not here: evaluating the steps (`walk`), and text (`text`).

use serde::Serialize;

use super::Section;
use super::flow::Connection;
use crate::diagnosis::{self, Finding, State};

/// The steps, in the order in which a route travels.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum StepName {
    Network,
    Advertisement,
    FrrConfiguration,
    Session,
    KernelRoute,
    OvnRoute,
    Snat,
    Probe,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(super) enum StepState {
    Passed,
    Failed,
    /// The objects have no current evidence.
    Unknown,
    /// The packets do not depend on the step, or another step's failure prevents it.
    Skipped,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Step {
    pub(super) step: StepName,
    pub(super) state: StepState,
    /// The node at fault.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) node: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) cause: Option<String>,
    pub(super) evidence: String,
    /// What to do. For an unknown step, how to get the evidence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) fix: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) docs: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Direction {
    pub(super) from: String,
    pub(super) to: String,
    pub(super) steps: Vec<Step>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) first_failure: Option<StepName>,
    #[serde(skip)]
    pub(super) delivery: Delivery,
}

/// What happens to the packets of one direction. The worst comes last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Delivery {
    SameNode,
    Underlay,
    Tunnel,
    /// The reports do not show it, for this reason.
    Unknown(&'static str),
    LargeLost,
    Lost,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Answer {
    pub(super) state: State,
    /// One line that says whether packets pass.
    pub(super) message: String,
    /// Only with `--port`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) connection: Option<Connection>,
    pub(super) directions: Vec<Direction>,
    /// What the answer assumes or does not cover.
    pub(super) notes: Vec<String>,
}

impl StepName {
    pub(super) const ALL: [Self; 8] = [
        Self::Network,
        Self::Advertisement,
        Self::FrrConfiguration,
        Self::Session,
        Self::KernelRoute,
        Self::OvnRoute,
        Self::Snat,
        Self::Probe,
    ];

    pub(super) const fn as_str(self) -> &'static str {
        match self {
            Self::Network => "network",
            Self::Advertisement => "advertisement",
            Self::FrrConfiguration => "frr-configuration",
            Self::Session => "session",
            Self::KernelRoute => "kernel-route",
            Self::OvnRoute => "ovn-route",
            Self::Snat => "snat",
            Self::Probe => "probe",
        }
    }

    fn with(self, state: StepState, evidence: String) -> Step {
        Step {
            step: self,
            state,
            node: None,
            cause: None,
            evidence,
            fix: None,
            docs: None,
        }
    }

    pub(super) fn passed(self, evidence: impl Into<String>) -> Step {
        self.with(StepState::Passed, evidence.into())
    }

    pub(super) fn skipped(self, evidence: impl Into<String>) -> Step {
        self.with(StepState::Skipped, evidence.into())
    }

    pub(super) fn unknown(self, evidence: impl Into<String>) -> Step {
        self.with(StepState::Unknown, evidence.into())
    }

    /// A failed step with the usual advice for its cause.
    pub(super) fn failed(self, cause: &str, evidence: impl Into<String>) -> Step {
        let (fix, _) = diagnosis::advice(cause);
        let mut step = self.with(StepState::Failed, evidence.into());
        step.cause = Some(cause.to_owned());
        step.fix(fix).docs(Section::of_cause(cause))
    }
}

impl Step {
    pub(super) fn on(mut self, node: &str) -> Self {
        self.node = Some(node.to_owned());
        self
    }

    pub(super) fn fix(mut self, fix: impl Into<String>) -> Self {
        self.fix = Some(fix.into());
        self
    }

    pub(super) fn docs(mut self, section: Section) -> Self {
        self.docs = Some(section.link());
        self
    }

    /// Names the command that shows the evidence on a node.
    pub(super) fn run_on(self, node: &str, command: &str) -> Self {
        self.fix(format!("On {node}, run: {command}"))
    }

    /// Takes the node, the cause and the advice of the finding that explains the failure.
    pub(super) fn explained_by(mut self, finding: &Finding) -> Self {
        self.node.clone_from(&finding.node);
        self.cause = Some(finding.cause.clone());
        self.fix = Some(finding.fix.clone());
        self.docs = Some(finding.docs.clone());
        self
    }

    pub(super) fn has_failed(&self) -> bool {
        self.state == StepState::Failed
    }
}

impl Direction {
    /// Steps that are not given are skipped, with the text `otherwise`.
    pub(super) fn new(
        (from, to): (&str, &str),
        given: &[Step],
        otherwise: &str,
        delivery: Delivery,
    ) -> Self {
        let step = |name: StepName| {
            let step = given.iter().find(|step| step.step == name);
            step.cloned().unwrap_or_else(|| name.skipped(otherwise))
        };
        let steps = Vec::from(StepName::ALL.map(step));
        Self {
            from: from.to_owned(),
            to: to.to_owned(),
            first_failure: steps.iter().find(|s| s.has_failed()).map(|s| s.step),
            steps,
            delivery,
        }
    }
}

impl Answer {
    /// An answer in which every step is skipped.
    pub(super) fn without_routes([from, to]: [&str; 2], reason: &'static str) -> Self {
        let direction = |ends| Direction::new(ends, &[], reason, Delivery::Unknown(reason));
        Self::new([(from, to), (to, from)].map(direction), Vec::new())
    }

    pub(super) fn new(directions: [Direction; 2], notes: Vec<String>) -> Self {
        let [there, back] = &directions;
        let delivery = there.delivery.max(back.delivery);
        let steps = there.steps.iter().chain(&back.steps);
        let failed = steps.clone().filter(|step| step.has_failed());
        let failure = failed.min_by_key(|step| step.step);
        let between = format!("between {} and {}", there.from, there.to);
        let lost = match (there.delivery == delivery, back.delivery == delivery) {
            (true, true) => between.clone(),
            (true, false) => format!("from {} to {}", there.from, there.to),
            (false, _) => format!("from {} to {}", back.from, back.to),
        };
        let passes = failure.map_or(State::Healthy, |_| State::Degraded);
        let (state, mut message) = match delivery {
            Delivery::SameNode => (passes, format!("packets pass {between} within the node")),
            Delivery::Underlay => (passes, format!("packets pass {between} without an overlay")),
            Delivery::Tunnel => (passes, format!("packets pass {between} through Geneve")),
            Delivery::Unknown(reason) => (
                State::Unknown,
                format!("cannot tell whether packets pass {between}: {reason}"),
            ),
            Delivery::LargeLost => (State::Broken, format!("large packets do not pass {lost}")),
            Delivery::Lost => (State::Broken, format!("packets do not pass {lost}")),
        };
        let mut states = steps.map(|step| step.state);
        if let Some(step) = failure {
            let node = step.node.as_ref().map(|node| format!(" on {node}"));
            message += &format!(
                "; step {} fails: {}{}",
                step.step.as_str(),
                step.cause.as_deref().unwrap_or_default(),
                node.unwrap_or_default()
            );
        } else if state == State::Healthy && states.any(|state| state == StepState::Unknown) {
            message += "; some steps have no evidence";
        }
        Self {
            state,
            message,
            connection: None,
            directions: directions.into(),
            notes,
        }
    }
}

/// The first three items, and the number of the others.
pub(crate) fn listed<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    let mut items = items.into_iter();
    let first: Vec<String> = items.by_ref().take(3).map(|i| i.to_string()).collect();
    match items.count() {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}
