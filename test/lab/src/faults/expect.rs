//! Compares packets and diagnosis with what a fault must cause.
//!
//! In: a fault, the lab's setup and observations. Out: the first difference, as an error.
//! Invariant: Broken is expected exactly if packets are lost. Not here: I/O and time.

use anyhow::{Context, Result, ensure};
use serde::Deserialize;

use super::alerts::Alerts;
use super::catalog::{Fault, Setup};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
pub(super) enum State {
    Healthy,
    Degraded,
    Broken,
    Unknown,
}

/// A run of `noverlay status`.
pub(super) struct Status {
    pub(super) exit_status: Option<i32>,
    pub(super) verdict: Verdict,
}

#[derive(Deserialize)]
pub(super) struct Verdict {
    state: State,
    #[serde(default)]
    findings: Vec<Finding>,
}

#[derive(Deserialize)]
struct Finding {
    node: Option<String>,
    cause: String,
    message: String,
}

/// The output of `noverlay why`.
#[derive(Deserialize)]
pub(super) struct Why {
    state: State,
    directions: Vec<Direction>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Direction {
    steps: Vec<Step>,
    first_failure: Option<String>,
}

#[derive(Deserialize)]
struct Step {
    state: String,
    node: Option<String>,
    cause: Option<String>,
}

impl Verdict {
    /// The state, and the node and cause of the first finding.
    pub(super) fn summary(&self) -> String {
        let mut words = vec![format!("{:?}", self.state)];
        if let Some(first) = self.findings.first() {
            words.extend(first.node.clone());
            words.push(first.cause.clone());
        }
        words.join(" ")
    }
}

/// What must be observed.
#[derive(Clone, Copy)]
pub(super) struct Expected<'a> {
    pub(super) state: State,
    /// The fault to be reported and its node, unless the state is Healthy.
    culprit: Option<(&'a Fault, &'a str)>,
}

impl<'a> Expected<'a> {
    pub(super) const HEALTHY: Self = Self {
        state: State::Healthy,
        culprit: None,
    };

    pub(super) fn under(fault: &'a Fault, setup: Setup, node: &'a str) -> Self {
        if fault.harmless_in.contains(&setup) {
            return Self::HEALTHY;
        }
        let is_adopt_mode = [Setup::Auto, Setup::Host].contains(&setup);
        let state = if fault.outage_in.contains(&setup) {
            State::Broken
        } else if is_adopt_mode && fault.causes == ["AgentNotReporting"] {
            // Probes do not test the rules of a node whose agent is silent.
            State::Unknown
        } else {
            State::Degraded
        };
        let culprit = Some((fault, node));
        Self { state, culprit }
    }

    pub(super) fn check_packets(self, lost: &[String]) -> Result<()> {
        if self.state == State::Broken {
            ensure!(!lost.is_empty(), "no packets are lost");
        } else {
            ensure!(lost.is_empty(), "pings are lost: {}", lost.join(" "));
        }
        Ok(())
    }

    pub(super) fn check_status(self, status: &Status) -> Result<()> {
        let (verdict, state) = (&status.verdict, self.state);
        let said = verdict.summary();
        ensure!(verdict.state == state, "status says {said}, not {state:?}");
        ensure!(
            status.exit_status == Some(i32::from(state != State::Healthy)),
            "status says {said}, but exits with {:?}",
            status.exit_status
        );
        let Some((fault, node)) = self.culprit else {
            return Ok(());
        };
        let first = verdict.findings.first().context("status has no finding")?;
        ensure!(
            self.is_culprit(first.node.as_deref(), Some(&first.cause)),
            "status says {said}, not {node} {}",
            fault.causes.join(" or ")
        );
        ensure!(
            first.message.contains(fault.mentions),
            "the first finding does not name {}: {}",
            fault.mentions,
            first.message
        );
        Ok(())
    }

    pub(super) fn check_why(self, why: &Why) -> Result<()> {
        let (said, state) = (why.state, self.state);
        ensure!(said == state, "why says {said:?}, not {state:?}");
        let directions = || why.directions.iter();
        let marked = directions().filter_map(|direction| direction.first_failure.as_deref());
        let marked: Vec<&str> = marked.collect();
        let Some((fault, node)) = self.culprit else {
            ensure!(marked.is_empty(), "why marks {marked:?}");
            let mut steps = directions().flat_map(|direction| &direction.steps);
            ensure!(
                steps.all(|step| step.state != "Unknown"),
                "a step of why has no evidence"
            );
            return Ok(());
        };
        ensure!(
            marked.first() == Some(&fault.step),
            "why marks {marked:?}, not {}",
            fault.step
        );
        let explains = |step: &Step| {
            step.state == "Failed" && self.is_culprit(step.node.as_deref(), step.cause.as_deref())
        };
        ensure!(
            directions().any(|direction| direction.steps.iter().any(explains)),
            "no failed step of why names {node} and {}",
            fault.causes.join(" or ")
        );
        Ok(())
    }

    pub(super) fn check_alerts(self, alerts: Alerts) -> Result<()> {
        ensure!(
            alerts.nodes_unreachable == (self.state == State::Broken),
            "the expression of NoverlayNodesUnreachable is {}",
            alerts.nodes_unreachable
        );
        // Some other faults end sessions only for a moment.
        let is_as_expected = match self.culprit {
            Some((fault, _)) => alerts.bgp_sessions_down || !fault.ends_sessions(),
            None => !alerts.bgp_sessions_down,
        };
        ensure!(
            is_as_expected,
            "the expression of NoverlayBgpSessionsDown is {}",
            alerts.bgp_sessions_down
        );
        Ok(())
    }

    fn is_culprit(self, node: Option<&str>, cause: Option<&str>) -> bool {
        self.culprit.is_some_and(|(fault, faulty_node)| {
            node == fault.has_node.then_some(faulty_node)
                && cause.is_some_and(|cause| fault.causes.contains(&cause))
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::faults::catalog::FAULTS;

    fn under(name: &str, setup: Setup) -> Expected<'static> {
        let fault = FAULTS.iter().find(|fault| fault.name == name).unwrap();
        Expected::under(fault, setup, "n1")
    }

    fn accepts_alerts(
        expected: Expected<'_>,
        nodes_unreachable: bool,
        bgp_sessions_down: bool,
    ) -> bool {
        let alerts = Alerts {
            nodes_unreachable,
            bgp_sessions_down,
        };
        expected.check_alerts(alerts).is_ok()
    }

    #[test]
    fn packets_and_alert_must_match_the_state() {
        let lost = ["n1>n2/100".to_owned()];
        for (setup, state) in [
            (Setup::Shared, State::Healthy),
            (Setup::Auto, State::Degraded),
            (Setup::Local, State::Broken),
        ] {
            let (expected, is_broken) = (under("forward-chain", setup), state == State::Broken);
            assert_eq!(expected.state, state);
            assert_eq!(expected.check_packets(&lost).is_ok(), is_broken);
            assert_eq!(expected.check_packets(&[]).is_err(), is_broken);
            assert_eq!(accepts_alerts(expected, true, false), is_broken);
            assert_eq!(accepts_alerts(expected, false, false), !is_broken);
        }
    }

    #[test]
    fn a_lost_session_must_raise_its_alert() {
        assert!(accepts_alerts(
            under("bgp-blocked", Setup::Shared),
            false,
            true
        ));
        assert!(!accepts_alerts(
            under("bgp-blocked", Setup::Shared),
            false,
            false
        ));
        assert!(!accepts_alerts(Expected::HEALTHY, false, true));
    }

    #[test]
    fn status_must_name_the_node_and_the_cause_first() {
        let passes = |exit_status, state, findings: &[&Value]| {
            let verdict = json!({"state": state, "findings": findings});
            let status = Status {
                exit_status: Some(exit_status),
                verdict: serde_json::from_value(verdict).unwrap(),
            };
            let expected = under("zebra-hangs", Setup::Shared);
            expected.check_status(&status).is_ok()
        };
        let finding = |node, cause, text| json!({"node": node, "cause": cause, "message": text});
        let right = finding("n1", "FrrDaemonUnresponsive", "zebra does not answer");
        assert!(passes(1, "Degraded", &[&right]));
        assert!(!passes(0, "Degraded", &[&right]));
        assert!(!passes(1, "Broken", &[&right]));
        assert!(!passes(1, "Degraded", &[]));
        for wrong in [
            finding("n2", "FrrDaemonUnresponsive", "zebra does not answer"),
            finding("n1", "RouteMissing", "zebra does not answer"),
            finding("n1", "FrrDaemonUnresponsive", "bgpd does not answer"),
        ] {
            assert!(!passes(1, "Degraded", &[&wrong, &right]), "{wrong}");
        }
    }

    #[test]
    fn why_must_mark_the_step_and_name_the_cause() {
        let passes = |state, step, cause| {
            let steps = [json!({"state": "Failed", "node": "n1", "cause": cause})];
            let why =
                json!({"state": state, "directions": [{"firstFailure": step, "steps": steps}]});
            let why: Why = serde_json::from_value(why).unwrap();
            assert!(Expected::HEALTHY.check_why(&why).is_err());
            under("bfd-blocked", Setup::Auto).check_why(&why).is_ok()
        };
        assert!(passes("Degraded", "session", "BfdDown"));
        assert!(!passes("Healthy", "session", "BfdDown"));
        assert!(!passes("Degraded", "probe", "BfdDown"));
        assert!(!passes("Degraded", "session", "BgpSessionsDown"));
    }
}
