//! How far the nodes have turned WireGuard on, and the faults that they report.

use api::reports;
use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt;
use model::Cause;
use model::encryption::{State, Step};
use serde::Serialize;

use super::{Finding, NodeEvidence, list};
use crate::snapshot::Snapshot;

/// The state of the whole cluster.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Encryption {
    /// `Encrypted`, `Rotating`, `TurningOn` or `TurningOff`.
    state: &'static str,
    pub(crate) message: String,
    /// The networks that leave the nodes through their own VRFs.
    pub(crate) unencrypted_networks: Vec<String>,
}

/// The state of each node that has joined the pod network.
fn states(nodes: &[Node]) -> Vec<(String, State)> {
    let joined = nodes.iter().filter(|node| {
        node.annotations()
            .contains_key(model::node::annotation::CHASSIS_ID)
    });
    joined
        .map(|node| (node.name_any(), api::encryption::read(&node.metadata)))
        .collect()
}

fn progress(states: &[(String, State)]) -> Option<(&'static str, String)> {
    let named = |is_late: &dyn Fn(&State) -> bool| {
        list(&Vec::from_iter(
            states
                .iter()
                .filter(|(_, state)| is_late(state))
                .map(|(name, _)| name),
        ))
    };
    let all = || states.iter().map(|(_, state)| state);
    let (lowest, highest) = all()
        .map(|state| state.step)
        .min()
        .zip(all().map(|state| state.step).max())?;
    Some(if all().all(|state| !state.is_wanted) {
        let waiting = (highest > Step::Off).then(|| named(&|state| state.step == highest))?;
        ("TurningOff", format!("turning off, waiting for {waiting}"))
    } else if !all().all(|state| state.is_wanted) {
        let (state, nodes) = (
            if highest == Step::Guarded {
                "TurningOff"
            } else {
                "TurningOn"
            },
            named(&|state| !state.is_wanted),
        );
        (
            state,
            format!(
                "changing, because only some node-agents have [encryption] type = wireguard; without it: {nodes}"
            ),
        )
    } else if lowest < Step::Guarded {
        let done = Step::ALL.iter().filter(|step| **step < lowest).count();
        (
            "TurningOn",
            format!(
                "turning on, {done} of 3 steps done, waiting for {}",
                named(&|state| state.step == lowest)
            ),
        )
    } else if all().any(|state| state.keys.len() > 1) {
        let newest = all().flat_map(|state| state.keys.keys()).max();
        let waiting = named(&|state| Some(&state.sends) < newest);
        let waiting = if waiting.is_empty() {
            named(&|state| state.keys.len() > 1)
        } else {
            waiting
        };
        (
            "Rotating",
            format!("encrypted with WireGuard; rotating the keys, waiting for {waiting}"),
        )
    } else {
        ("Encrypted", "encrypted with WireGuard".to_owned())
    })
}

impl Encryption {
    /// `None` if no node takes part.
    pub(crate) fn of(snapshot: &Snapshot) -> Option<Self> {
        let (state, mut message) = progress(&states(&snapshot.nodes))?;
        let plain = snapshot.node_routes.iter().filter_map(|report| {
            reports::condition(
                &report.status.as_ref()?.conditions,
                reports::WIREGUARD,
                "True",
            )
        });
        let plain = plain
            .flat_map(reports::wireguard::unencrypted_networks)
            .map(str::to_owned);
        let unencrypted_networks = Vec::from_iter(std::collections::BTreeSet::from_iter(plain));
        if !unencrypted_networks.is_empty() {
            message += &format!(
                "; not encrypted, because of VRF-lite or EVPN: {}",
                list(&unencrypted_networks)
            );
        }
        Some(Self {
            state,
            message,
            unencrypted_networks,
        })
    }

    /// Whether no node accepts pod traffic in clear text.
    pub(crate) fn is_enforced(&self) -> bool {
        ["Encrypted", "Rotating"].contains(&self.state)
    }
}

/// The node's own fault, or one finding for each peer that it names.
pub(super) fn findings(node: &NodeEvidence<'_>) -> Vec<Finding> {
    let status = node.routes.filter(|_| !node.routes_are_stale());
    let Some(condition) = status
        .and_then(|status| reports::condition(&status.conditions, reports::WIREGUARD, "False"))
    else {
        return Vec::new();
    };
    let pair = |(peer, cause, why): (&str, Cause, &str)| Finding {
        peer: Some(peer.to_owned()),
        ..Finding::new(
            cause,
            format!("{} gets no WireGuard answer from {peer}: {why}", node.name),
        )
    };
    let pairs = Vec::from_iter(reports::wireguard::silent_peers(condition).map(pair));
    if pairs.is_empty() {
        vec![Finding::reported(condition)]
    } else {
        pairs
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_step_of_the_last_node_counts_as_encrypted() {
        use Step::{Guarded, Off, Prepared, Sending};
        for (nodes, expected) in [
            ([(false, Off), (false, Off)], None),
            (
                [(true, Prepared), (false, Off)],
                Some(("TurningOn", "without it: n2")),
            ),
            (
                [(true, Guarded), (true, Sending)],
                Some(("TurningOn", "2 of 3 steps done, waiting for n2")),
            ),
            (
                [(true, Guarded), (true, Guarded)],
                Some(("Encrypted", "WireGuard")),
            ),
            (
                [(false, Sending), (true, Guarded)],
                Some(("TurningOff", "without it: n1")),
            ),
            (
                [(false, Prepared), (false, Off)],
                Some(("TurningOff", "waiting for n1")),
            ),
        ] {
            let states = Vec::from_iter(nodes.into_iter().zip(["n1", "n2"]).map(
                |((is_wanted, step), name)| {
                    let mut state = State::default();
                    (state.is_wanted, state.step) = (is_wanted, step);
                    (name.to_owned(), state)
                },
            ));
            let found = progress(&states);
            assert_eq!(
                found.as_ref().map(|found| found.0),
                expected.map(|own| own.0)
            );
            assert!(
                found
                    .zip(expected)
                    .is_none_or(|(found, own)| found.1.ends_with(own.1))
            );
        }
    }
}
