//! The part of the answer that `--port` adds, as JSON and YAML show it.
//! In: the results for the Service and the policies. Out: plain data.
//! Invariant: a check that denies the connection has a cause, a fix and a link.
//! Not here: evaluating them (`service`, `policies`), and routes (`answer`).

use std::fmt;
use std::net::SocketAddr;

use serde::Serialize;

const DOCS: &str = "docs/troubleshooting.md#a-service-or-networkpolicy-does-not-work";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Port {
    pub(super) number: u16,
    pub(super) protocol: plan_services::Protocol,
}

impl fmt::Display for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.number, self.protocol)
    }
}

/// What Services and policies do with a connection, regardless of the routes. The worst comes last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) enum Verdict {
    Allowed,
    Unknown,
    /// Only some flows are denied.
    Partial,
    Denied,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Connection {
    pub(super) port: u16,
    pub(super) protocol: String,
    pub(super) verdict: Verdict,
    /// The worst comes first.
    pub(super) flows: Vec<Flow>,
}

/// The connection to one address of the destination, or of one of a Service's endpoints.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Flow {
    pub(super) to: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) address: Option<SocketAddr>,
    pub(super) verdict: Verdict,
    pub(super) checks: Vec<Check>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Check {
    pub(super) name: &'static str,
    pub(super) verdict: Verdict,
    pub(super) evidence: String,
    /// The NetworkPolicies that allow the connection, or else those that isolate the pod.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) policies: Vec<String>,
    #[serde(flatten)]
    pub(super) denial: Option<Denial>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Denial {
    pub(super) cause: &'static str,
    pub(super) fix: String,
    pub(super) docs: &'static str,
}

impl Check {
    pub(super) fn allowed(name: &'static str, evidence: impl Into<String>) -> Self {
        Self {
            name,
            verdict: Verdict::Allowed,
            evidence: evidence.into(),
            policies: Vec::new(),
            denial: None,
        }
    }

    pub(super) fn unknown(name: &'static str, evidence: impl Into<String>) -> Self {
        Self {
            verdict: Verdict::Unknown,
            ..Self::allowed(name, evidence)
        }
    }

    pub(super) fn denied(
        name: &'static str,
        cause: &'static str,
        evidence: String,
        fix: String,
    ) -> Self {
        Self {
            verdict: Verdict::Denied,
            denial: Some(Denial {
                cause,
                fix,
                docs: DOCS,
            }),
            ..Self::allowed(name, evidence)
        }
    }

    /// Keeps the evidence, but makes the verdict unknown if there is a reason to doubt it.
    pub(super) fn unless(mut self, doubt: Option<String>) -> Self {
        if let Some(doubt) = doubt {
            (self.verdict, self.denial) = (Verdict::Unknown, None);
            self.evidence += &format!("; but {doubt}");
        }
        self
    }
}

impl Flow {
    pub(super) fn new(to: &str, address: Option<SocketAddr>, checks: Vec<Check>) -> Self {
        let verdict = checks.iter().map(|check| check.verdict).max();
        Self {
            to: to.to_owned(),
            address,
            verdict: verdict.unwrap_or(Verdict::Unknown),
            checks,
        }
    }

    pub(super) fn prepend(&mut self, check: Check) {
        self.verdict = self.verdict.max(check.verdict);
        self.checks.insert(0, check);
    }

    /// The check that gives the flow its verdict; preferably one that names a policy.
    pub(super) fn deciding(&self) -> Option<&Check> {
        let checks = self.checks.iter().filter(|c| c.verdict == self.verdict);
        checks.min_by_key(|check| check.policies.is_empty())
    }
}

impl Connection {
    pub(super) fn new(port: Port, flows: Vec<Flow>) -> Self {
        let mut verdicts = flows.iter().map(|flow| flow.verdict);
        let verdict = match verdicts.clone().max() {
            Some(Verdict::Denied) if verdicts.any(|v| v != Verdict::Denied) => Verdict::Partial,
            worst => worst.unwrap_or(Verdict::Unknown),
        };
        Self {
            port: port.number,
            protocol: port.protocol.to_string(),
            verdict,
            flows,
        }
    }
}
