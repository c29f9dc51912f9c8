//! The node condition with the results of the tunnel probes of Geneve networks.

use std::collections::BTreeSet;

use model::{Cause, NetworkName, NodeName};

use crate::node_routes::NodeRoutesStatus;

/// The condition's type, and its reason while it is True.
pub const CONDITION: &str = "TunnelsUp";
/// The most nodes that the message names.
const NAMED: usize = 100;
const LOST: &str = "no reply from ";

/// One node's results.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Report {
    /// The network in which the probes are sent. All networks share the tunnels.
    pub network: NetworkName,
    /// The nodes that do not answer.
    pub lost: BTreeSet<NodeName>,
    /// How many others do not answer, but did not fit into the message.
    pub unnamed: usize,
}

impl Report {
    /// A complete report.
    #[must_use]
    pub fn new(network: NetworkName, lost: BTreeSet<NodeName>) -> Self {
        Self {
            network,
            lost,
            unnamed: 0,
        }
    }

    /// The condition's message.
    #[must_use]
    pub fn message(&self) -> String {
        let names = Vec::from_iter(self.lost.iter().take(NAMED).map(NodeName::as_str));
        let text = match self.lost.len() + self.unnamed - names.len() {
            0 if names.is_empty() => "no tunnel is down".to_owned(),
            0 => format!("{LOST}{}", names.join(", ")),
            more => format!("{LOST}{} and {more} more", names.join(", ")),
        };
        format!("network {}: {text}", self.network)
    }

    /// The condition. `new` takes the type, status, reason and message.
    pub fn encode<C>(&self, new: impl Fn(&str, bool, &'static str, String) -> C) -> C {
        if self.lost.is_empty() {
            new(CONDITION, true, CONDITION, self.message())
        } else {
            new(CONDITION, false, Cause::TunnelDown.name(), self.message())
        }
    }

    /// `None` if the node sends no such probes.
    #[must_use]
    pub fn decode(status: &NodeRoutesStatus) -> Option<Self> {
        let condition = status.conditions.iter().find(|c| c.type_ == CONDITION)?;
        let (network, text) = condition
            .message
            .strip_prefix("network ")?
            .split_once(": ")?;
        let names = text.strip_prefix(LOST).unwrap_or_default();
        let (names, more) = names.split_once(" and ").unwrap_or((names, ""));
        Some(Self {
            network: network.into(),
            lost: names.split_terminator(", ").map(NodeName::from).collect(),
            unnamed: more.trim_end_matches(" more").parse().unwrap_or(0),
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_report_survives_its_condition() {
        for (count, named, unnamed) in [(0, 0, 0), (1, 1, 0), (100, 100, 0), (130, 100, 30)] {
            let name = |n: usize| NodeName::from(format!("n{n:03}.and.example").as_str());
            let report = Report::new("shop_net".into(), (0..count).map(name).collect());
            let condition = report.encode(|kind, is_true, reason, message| {
                assert_eq!(is_true, count == 0);
                json!({"type": kind, "status": "False", "reason": reason, "message": message,
                    "lastTransitionTime": "2026-01-01T00:00:00Z"})
            });
            let status = NodeRoutesStatus {
                conditions: vec![serde_json::from_value(condition).unwrap()],
                ..NodeRoutesStatus::default()
            };
            let expected = Report {
                unnamed,
                ..Report::new(report.network, (0..named).map(name).collect())
            };
            assert_eq!(Report::decode(&status), Some(expected));
        }
    }
}
