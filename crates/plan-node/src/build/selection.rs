//! Chooses between the underlay and the tunnel for each remote subnet.
//!
//! Traffic moves to its preferred path only after that has answered, and leaves the underlay as soon as it fails. Without a
//! verdict it stays on its current path, so a restart of the agent changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::tunneling::{DRAINED, Role, Step};
use model::{NetworkName, NodeName, Prefix};
use probes::{Cause, Verdict, Verdicts};

use crate::snapshot::{NetworkView, Share, Snapshot};

const NOT_DRAINED: &str = "still uses the underlay, although a node is drained";

/// What the Northbound database does with a network's remote subnets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Installed {
    /// It has no tunnels.
    Underlay,
    /// It tunnels all but these.
    TunnelsExcept(BTreeSet<Prefix>),
}

/// One network's probe results.
#[derive(Debug, Clone, Default)]
pub struct Results {
    /// Those of the underlay.
    pub underlay: Arc<Verdicts>,
    /// Those of the tunnels.
    pub tunnels: Arc<BTreeMap<Prefix, Verdict>>,
    /// The subnets whose route only OVN or zebra retains. They may answer now, but still need the tunnels.
    pub expiring: Arc<BTreeSet<Prefix>>,
}

/// What the choice depends on, besides the snapshot.
#[derive(Debug, Clone, Default)]
pub struct Evidence {
    /// The probe results by network.
    pub results: BTreeMap<NetworkName, Results>,
    /// The drained nodes, which may include this one.
    pub drained: BTreeSet<NodeName>,
    /// The nodes that are known not to be Ready. A step waits for them only while they answer.
    pub unready: BTreeSet<NodeName>,
}

/// How far the node has followed a step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Progress {
    /// The step.
    pub step: Step,
    /// Why some peer is not reached by the step's preferred path.
    pub waiting: Option<String>,
}

/// Remembers the last choice.
#[derive(Debug, Default)]
pub struct Selector {
    chosen: BTreeMap<NetworkName, Installed>,
}

impl Selector {
    /// Records the choice in the snapshot. `read` is called for networks without an earlier choice; if it fails, the network is left
    /// unchanged.
    pub fn select(
        &mut self,
        snapshot: &mut Snapshot,
        evidence: &Evidence,
        read: impl Fn(&NetworkName) -> Option<Installed>,
    ) -> BTreeMap<NetworkName, Progress> {
        let mut before = std::mem::take(&mut self.chosen);
        let (mut progress, mut unread) = (BTreeMap::new(), Vec::new());
        for (name, view) in snapshot.here() {
            let Some(step) = view.share.network.tunneling.step else {
                continue;
            };
            let mut waiting = None;
            if view.share.network.has_fallback() {
                let Some(installed) = before.remove(name).or_else(|| read(name)) else {
                    unread.push(name.clone());
                    continue;
                };
                let routed;
                (routed, waiting) = choose(view, step.role, &installed, evidence);
                self.chosen
                    .insert(name.clone(), Installed::TunnelsExcept(routed));
            }
            progress.insert(name.clone(), Progress { step, waiting });
        }
        for (name, share) in &mut snapshot.networks {
            if let (Share::Here(share), Some(Installed::TunnelsExcept(routed))) =
                (share, self.chosen.get(name))
            {
                share.tunnels.routed.clone_from(routed);
            }
        }
        for name in &unread {
            snapshot.set_aside(name);
        }
        progress
    }
}

/// The subnets that use the underlay, and what the step waits for.
fn choose(
    view: NetworkView<'_>,
    role: Role,
    installed: &Installed,
    evidence: &Evidence,
) -> (BTreeSet<Prefix>, Option<String>) {
    let results = evidence
        .results
        .get(view.name())
        .cloned()
        .unwrap_or_default();
    let (mut routed, mut waiting) = (BTreeSet::new(), Vec::new());
    for (subnet, node) in &view.share.remote_subnets {
        let is_drained = [node, &view.node.name]
            .iter()
            .any(|end| evidence.drained.contains(*end));
        let verdict = results.underlay.get(&(*subnet, view.pod_path()));
        let underlay = usable(verdict);
        let tunnel = usable(results.tunnels.get(subnet));
        let was_routed = match installed {
            Installed::Underlay => true,
            Installed::TunnelsExcept(routed) => routed.contains(subnet),
        };
        let is_routed = uses_underlay(underlay, tunnel, is_drained || role == Role::Preferred)
            .unwrap_or(was_routed);
        let is_routed = is_routed || uses_impaired_underlay(verdict, tunnel, was_routed);
        routed.extend(is_routed.then_some(*subnet));
        let is_answering = matches!(verdict, Some(Verdict::Working | Verdict::Held));
        let (is_done, why) = match role {
            Role::Preferred => (
                tunnel == Some(true),
                "does not answer through the tunnel (UDP port 6081)",
            ),
            Role::Standby if is_drained && is_routed => (false, NOT_DRAINED),
            Role::Standby if is_drained => (false, DRAINED),
            Role::Standby if is_answering && results.expiring.contains(subnet) => (
                false,
                "answers through the underlay, but bgpd (`[frr] vty-socket`) does not have its route",
            ),
            Role::Standby => (
                underlay == Some(true),
                "does not answer through the underlay",
            ),
        };
        let has_family = view
            .share
            .host_subnets
            .iter()
            .any(|own| own.family() == subnet.family());
        let is_down = evidence.unready.contains(node) && ![underlay, tunnel].contains(&Some(true));
        if !is_done && has_family && !is_down {
            waiting.push((subnet, node, why));
        }
    }
    let first = waiting.into_iter().min_by_key(|(.., why)| rank(why));
    let text = first.map(|(subnet, node, why)| format!("{subnet} of {node} {why}"));
    (routed, text)
}

/// The report names one subnet. An unfinished drain comes first, and then a finished one.
fn rank(why: &str) -> u8 {
    match why {
        NOT_DRAINED => 0,
        DRAINED => 1,
        _ => 2,
    }
}

/// An underlay that passes some packets is better than a dead tunnel.
fn uses_impaired_underlay(
    verdict: Option<&Verdict>,
    tunnel: Option<bool>,
    was_routed: bool,
) -> bool {
    match verdict {
        Some(Verdict::Held) => was_routed || tunnel == Some(false),
        Some(Verdict::Failed(Cause::LargePacketsLost)) => tunnel.map_or(was_routed, |works| !works),
        _ => false,
    }
}

/// A probe that cannot be sent is no evidence.
fn usable(verdict: Option<&Verdict>) -> Option<bool> {
    verdict
        .filter(|verdict| **verdict != Verdict::Failed(Cause::CannotProbe))?
        .is_usable()
}

/// `None` keeps the current path. A failed underlay is left even if the tunnel fails too, because the peer's replies to probes along the
/// pods' route use the underlay until the peer has left it.
fn uses_underlay(
    underlay: Option<bool>,
    tunnel: Option<bool>,
    prefers_tunnel: bool,
) -> Option<bool> {
    match tunnel {
        Some(true) if prefers_tunnel => Some(false),
        None if prefers_tunnel => underlay.filter(|works| !works),
        _ => underlay,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_underlay_that_loses_large_packets_is_used_only_until_the_tunnel_works() {
        let narrow = Verdict::Failed(Cause::LargePacketsLost);
        let mut is_routed = false;
        for (tunnel, expected) in [
            (None, false),
            (Some(false), true),
            (None, true),
            (Some(true), false),
        ] {
            is_routed = uses_impaired_underlay(Some(&narrow), tunnel, is_routed);
            assert_eq!(is_routed, expected, "{tunnel:?}");
        }
    }

    #[test]
    fn traffic_leaves_a_working_path_only_for_a_preferred_one_that_answers() {
        let (works, fails) = (Some(true), Some(false));
        for tunnel in [works, fails, None] {
            for underlay in [works, fails, None] {
                assert_eq!(uses_underlay(underlay, tunnel, false), underlay);
            }
            assert_eq!(uses_underlay(fails, tunnel, true), Some(false));
        }
        assert_eq!(uses_underlay(works, works, true), Some(false));
        assert_eq!(uses_underlay(works, fails, true), Some(true));
        assert_eq!(uses_underlay(works, None, true), None);
        assert_eq!(usable(Some(&Verdict::Failed(Cause::CannotProbe))), None);
    }
}
