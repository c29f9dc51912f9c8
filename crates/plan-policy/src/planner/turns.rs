//! Shares the planner's time among namespaces, so that one with thousands of selectors does not delay the others.
//!
//! Filling address sets is the costly part. A namespace that uses up its turn keeps the sets that it has, and continues in
//! the next plan.

use std::collections::{BTreeMap, BTreeSet};

use model::ObjectKey;

use super::Planner;

#[derive(Debug, Default)]
pub(super) struct Turns {
    length: Option<usize>,
    /// What remains of each namespace's turn.
    left: BTreeMap<String, usize>,
    unfinished: BTreeSet<String>,
    interrupted: BTreeSet<ObjectKey>,
}

impl Turns {
    pub(super) fn begin(&mut self) {
        self.left.clear();
        self.unfinished.clear();
    }
}

impl Planner {
    /// Limits how many pods one namespace's NetworkPolicies examine in each plan. See [`Self::is_unfinished`].
    #[must_use]
    pub fn with_turns(mut self, pods: usize) -> Self {
        self.turns.length = Some(pods.max(1));
        self
    }

    /// The namespaces that need another plan.
    #[must_use]
    pub fn unfinished(&self) -> &BTreeSet<String> {
        &self.turns.unfinished
    }

    /// Whether a policy's rows must not be written yet.
    #[must_use]
    pub fn is_unfinished(&self, policy: &ObjectKey) -> bool {
        is_network_policy(policy) && self.turns.unfinished.contains(&policy.namespace)
    }

    /// Returns whether the policy's cost fell.
    pub(super) fn replan_in_turn(
        &mut self,
        key: &ObjectKey,
        changed: &mut BTreeSet<String>,
    ) -> bool {
        if self.is_unfinished(key) {
            self.stale.insert(key.clone());
            return false;
        }
        let left = self
            .turns
            .left
            .get(&key.namespace)
            .copied()
            .or(self.turns.length);
        self.index.effort = left.filter(|_| is_network_policy(key));
        // Giving up a partial attempt frees nothing that another attempt could use.
        let was_interrupted = self.turns.interrupted.remove(key);
        let is_cheaper = self.replan(key, changed);
        self.turns.left.extend(
            self.index
                .effort
                .take()
                .map(|left| (key.namespace.clone(), left)),
        );
        // A rejected policy is finished, and has released its sets.
        let is_rejected = self
            .applied
            .get(key)
            .is_some_and(|applied| applied.excess.is_some());
        if std::mem::take(&mut self.index.is_interrupted) && !is_rejected {
            self.turns.unfinished.insert(key.namespace.clone());
            self.turns.interrupted.insert(key.clone());
            self.stale.insert(key.clone());
            return false;
        }
        is_cheaper && !(is_rejected && was_interrupted)
    }
}

/// The names of all other policies start with their kind. A tenant must not be able to delay those.
fn is_network_policy(key: &ObjectKey) -> bool {
    !key.namespace.is_empty() && !key.name.contains(':')
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use model::{Family, LabelSelector, NetworkName};

    use super::*;
    use crate::{Labels, Peers, Pod, PodPeer, Policy, Rule, SwitchPort};

    fn loaded(mut planner: Planner) -> Planner {
        for (id, namespace, selectors) in [(1, "large", 40), (2, "small", 1)] {
            let (key, network) = (
                ObjectKey::new(namespace, "p"),
                NetworkName::default_network(),
            );
            let port = SwitchPort {
                name: namespace.to_owned(),
                network: network.clone(),
                families: [Family::V4].into(),
            };
            planner.set_port(&key, [id; 16], Some(port));
            let addresses = [[10, 0, 0, id].into()].into();
            planner.set_pod(
                &key,
                Some(Arc::new(Pod {
                    key: key.clone(),
                    labels: Labels::default(),
                    network,
                    addresses,
                    attached_at: 0,
                    ports: [].into(),
                })),
            );
            let peer = |index: u8| PodPeer {
                selector: (&LabelSelector::label(namespace, &index.to_string())).into(),
                ..PodPeer::any()
            };
            let peers = Some(Peers {
                pods: (0..selectors).map(peer).collect(),
                ..Peers::default()
            });
            let ingress = Some(vec![Rule {
                peers,
                ports: Vec::new(),
            }]);
            planner.set_policy(
                &key,
                Some(Arc::new(Policy {
                    ingress,
                    ..Policy::default()
                })),
            );
        }
        planner.plan();
        planner
    }

    #[test]
    fn a_large_namespace_delays_only_its_own_network_policies() {
        let mut planner = loaded(Planner::default().with_turns(40));
        for _ in 0..3 {
            assert_eq!(Vec::from_iter(planner.unfinished()), ["large"]);
            assert!(!planner.is_unfinished(&ObjectKey::new("large", "EgressFirewall:default")));
            planner.plan();
        }
        assert!(planner.unfinished().is_empty());
        let unlimited = loaded(Planner::default());
        assert_eq!(planner.port_groups(), unlimited.port_groups());
        assert_eq!(planner.address_sets(), unlimited.address_sets());
    }
}
