//! Decides whether the cluster is healthy and, if it is not, which node is at fault and why.
//! In: a snapshot. Out: a verdict with findings, the most important first.
//! Invariant: a stale report is not evidence, and a symptom that a cause explains gets no finding of its own.
//! Not here: reading the cluster, and formatting.

use serde::Serialize;

/// The state of the cluster's pod traffic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(crate) enum State {
    /// Nothing is wrong or unknown.
    Healthy,
    /// A part is out of work, but pods reach each other.
    Degraded,
    /// Pods cannot reach each other.
    Broken,
    /// Something is wrong or missing, and the reports do not show whether pods reach each other.
    Unknown,
}

/// One cause, and where it is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Finding {
    /// The node at fault.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) node: Option<String>,
    /// The second node, if the evidence cannot tell two nodes apart.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) peer: Option<String>,
    /// The network, if only one is concerned. Named as in NodeRoutes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) network: Option<String>,
    pub(crate) cause: String,
    pub(crate) message: String,
    pub(crate) fix: String,
    /// `docs/troubleshooting.md#ANCHOR`.
    pub(crate) docs: String,
}

/// The result of the diagnosis.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Verdict {
    pub(crate) state: State,
    /// One line.
    pub(crate) message: String,
    /// The most important first.
    pub(crate) findings: Vec<Finding>,
}
