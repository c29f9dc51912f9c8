//! Keeps the Node condition `NetworkUnavailable`. It keeps new pods off a node, and makes MetalLB withdraw the node's routes.
//! Calico leaves it behind when it stops, and some clouds set it on new nodes.
//! Invariant: the condition is never set on more than half of the running nodes, or of those that load balancers use.

use std::collections::{BTreeMap, BTreeSet};

use api::reports;
use futures::StreamExt;
use k8s_openapi::api::core::v1::Node;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use kube_edge::{Cache, Writer};
use model::{Cause, NodeName, ObjectKey};
use serde_json::json;
use telemetry::{Chain, WarnOnce};

use super::forwarding::{FAULTS, Forwarding};
use super::reports::Cached;
use crate::caches::{NETWORK_UNAVAILABLE as CONDITION, NodeEntry};

const CONCURRENT_WRITES: usize = 8;
const EXCLUDED: &str = "node.kubernetes.io/exclude-from-external-load-balancers";

/// A node on which noverlay provides the pod network.
#[derive(Debug, Clone, Default)]
struct Member {
    is_running: bool,
    is_excluded: bool,
    stored: Option<String>,
    forwarding: Forwarding,
}

impl Member {
    /// A node that has returned to another pod network only loses the condition that noverlay has set.
    fn considered(self, is_served: bool) -> Option<Self> {
        if is_served {
            return Some(self);
        }
        is_ours(self.stored.as_deref()).then(|| Self {
            stored: self.stored,
            ..Self::default()
        })
    }
}

type Members = BTreeMap<NodeName, Member>;

/// The nodes that should have the condition, with its reason.
fn unavailable(members: &Members) -> BTreeMap<&NodeName, Cause> {
    let running = BTreeMap::from_iter(members.iter().filter(|(_, member)| member.is_running));
    // Only the peers' reports count, because the last node of a cluster cannot reach any other either.
    let mut accusers: BTreeMap<&NodeName, usize> = BTreeMap::new();
    for member in running
        .values()
        .filter(|member| member.forwarding.fault.is_none())
    {
        for name in BTreeSet::from_iter(&member.forwarding.unreachable) {
            *accusers.entry(name).or_default() += 1;
        }
    }
    let is_cut_off = |name| {
        accusers
            .get(name)
            .is_some_and(|count| count * 2 > running.len())
    };
    let faults = running.iter().filter_map(|(name, member)| {
        let cause = member
            .forwarding
            .fault
            .or(is_cut_off(name).then_some(Cause::PeersUnreachable))?;
        Some((*name, cause))
    });
    let mut faults = BTreeMap::from_iter(faults);
    let is_minority = |faults: &BTreeMap<&NodeName, Cause>| {
        let used = running.iter().filter(|(_, member)| !member.is_excluded);
        let lost = used.clone().filter(|(name, _)| faults.contains_key(*name));
        faults.len() * 2 <= running.len() && lost.count() * 2 <= used.count()
    };
    if !is_minority(&faults) {
        faults.retain(|name, _| {
            running
                .get(name)
                .is_some_and(|member| is_ours(member.stored.as_deref()))
        });
    }
    if !is_minority(&faults) {
        faults.clear();
    }
    faults
}

fn is_ours(reason: Option<&str>) -> bool {
    let cause = reason.map(Cause::named);
    cause.is_some_and(|cause| FAULTS.contains(&cause) || cause == Cause::PeersUnreachable)
}

/// The conditions to write. `None` clears it.
fn changes(members: &Members) -> Vec<(NodeName, Option<Cause>)> {
    let wanted = unavailable(members);
    let changed = members.iter().filter_map(|(name, member)| {
        let (cause, stored) = (wanted.get(name).copied(), member.stored.as_deref());
        // A Node that is not Ready may still run its speaker.
        let is_kept = !member.is_running && is_ours(stored) && member.forwarding.fault.is_some();
        (cause.map(Cause::name) != stored && !is_kept).then(|| (name.clone(), cause))
    });
    changed.collect()
}

pub(super) struct Availability {
    is_migrating: bool,
    warned: WarnOnce<()>,
}

impl Availability {
    pub(super) fn new(is_migrating: bool) -> Self {
        Self {
            is_migrating,
            warned: WarnOnce::default(),
        }
    }

    fn members(&self, nodes: &Cache<NodeEntry>, reports: &Cache<Cached>) -> Members {
        let member = |key: &ObjectKey,
                      NodeEntry {
                          node, unavailable, ..
                      }: &NodeEntry| {
            let is_served = !self.is_migrating || reports::host::is_migrated(&node.labels);
            let has_started = node.subnets.known().is_some() && node.chassis.known().is_some();
            let member = Member {
                is_running: node.ready != Some(false),
                is_excluded: node.labels.contains_key(EXCLUDED),
                stored: unavailable.clone(),
                forwarding: reports
                    .with(|all| Some(all.get(key)?.value.forwarding.clone()))
                    .unwrap_or_default(),
            };
            Some((
                node.name.clone(),
                member.considered(is_served && has_started)?,
            ))
        };
        nodes.with(|all| {
            all.iter()
                .filter_map(|(key, entry)| member(key, &entry.value))
                .collect()
        })
    }

    /// Returns whether a write has failed.
    pub(super) async fn pass(
        &mut self,
        nodes: &Cache<NodeEntry>,
        reports: &Cache<Cached>,
        writer: &Writer,
    ) -> bool {
        let mut writes = Vec::new();
        for (name, cause) in changes(&self.members(nodes, reports)) {
            let (status, reason, message) = match cause {
                Some(cause) => (
                    "True",
                    cause.name(),
                    "the node cannot forward pod traffic; run noverlay status",
                ),
                None => ("False", "NoverlayIsUp", "noverlay provides the pod network"),
            };
            let status = json!({"conditions": [{
                "type": CONDITION, "status": status, "reason": reason, "message": message, "lastTransitionTime": Time(Timestamp::now()),
            }]});
            writes.push(async move {
                writer
                    .apply_status::<Node>(&ObjectKey::new("", name.as_str()), status)
                    .await
            });
        }
        let results: Vec<_> = futures::stream::iter(writes)
            .buffer_unordered(CONCURRENT_WRITES)
            .collect()
            .await;
        let mut errors = results.into_iter().filter_map(Result::err);
        let Some(error) = errors.find(|error| !error.is_not_leading() && error.code() != Some(404))
        else {
            self.warned.clear(&());
            return false;
        };
        self.warned.warn(
            (),
            format!("cannot write the condition {CONDITION}: {}", Chain(&error)),
        );
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A word per node. `f`: a fault, `s`: we have set the condition, `c`: Calico has, `x`: excluded, `d`: down, `o`: on another pod network,
    /// a digit: that
    /// node is unreachable. The result has `+N` for a node that gets the condition, and `-N` for one that loses it.
    fn changed(words: &str) -> String {
        let member = |word: &str| Member {
            is_running: !word.contains('d'),
            is_excluded: word.contains('x'),
            stored: [('s', "SwitchStopped"), ('c', "CalicoIsDown")]
                .into_iter()
                .find(|(letter, _)| word.contains(*letter))
                .map(|(_, reason)| reason.to_owned()),
            forwarding: Forwarding {
                fault: word.contains('f').then_some(Cause::SwitchStopped),
                unreachable: word.matches(char::is_numeric).map(Into::into).collect(),
            },
        };
        let members = (1..).zip(words.split(' ')).filter_map(|(n, word)| {
            Some((
                n.to_string().as_str().into(),
                member(word).considered(!word.contains('o'))?,
            ))
        });
        changes(&members.collect())
            .iter()
            .map(|(name, cause)| format!("{}{name}", if cause.is_some() { '+' } else { '-' }))
            .collect()
    }

    #[test]
    fn a_node_has_the_condition_while_it_cannot_forward() {
        for (nodes, expected) in [
            (". .", ""),
            ("f .", "+1"),
            ("fs .", ""),
            ("s .", "-1"),
            ("c .", "-1"),
            ("fc .", "+1"),
            ("fsd .", ""),
            ("cd .", "-1"),
            ("fso .", "-1"),
            ("co .", ""),
        ] {
            assert_eq!(changed(nodes), expected, "{nodes}");
        }
    }

    #[test]
    fn most_nodes_never_have_the_condition() {
        for (nodes, expected) in [
            ("f", ""),
            ("f f", ""),
            ("fs f", ""),
            ("fs f f .", ""),
            ("fs d", "-1"),
            ("f f x x x", ""),
            ("f . x x x", "+1"),
            ("fx x", "+1"),
        ] {
            assert_eq!(changed(nodes), expected, "{nodes}");
        }
    }

    #[test]
    fn only_a_majority_of_peers_can_call_a_node_cut_off() {
        for (nodes, expected) in [
            ("2 1", ""),
            ("23 1 1", "+1"),
            ("23 . .", ""),
            ("3 3 . . .", ""),
            (". 1f 1", "+2"),
            (". 1d 1d . .", ""),
        ] {
            assert_eq!(changed(nodes), expected, "{nodes}");
        }
    }

    #[test]
    fn only_faults_of_the_datapath_count() {
        for (reason, fault) in [
            ("SwitchStopped", true),
            ("ControllerStalled", true),
            ("OvnBusy", false),
            ("NorthboundDown", false),
        ] {
            let condition = json!({"type": "Ready", "status": "False", "reason": reason, "message": "", "lastTransitionTime": "2027-01-01T00:00:00Z"});
            let status = serde_json::from_value(json!({"conditions": [condition]})).unwrap();
            assert_eq!(Forwarding::of(&status).fault.is_some(), fault, "{reason}");
        }
    }
}
