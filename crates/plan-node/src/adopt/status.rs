//! The reasons and messages of the condition `Built` in adopt mode.
//! In: a network's intent and step, and what was seen. Out: text for administrators.
//! Invariant: a network that is as declared has no message. Not here: conflicts (`signs`, `prerequisites`), and decisions.

use std::collections::BTreeMap;

use model::NetworkName;

use crate::Unbuilt;
use crate::adopt::Observed;
pub use crate::adopt::host_obstacles::{drops_forwarded, rules_in_use};
use crate::adopt::intent::Intent;
use crate::adopt::steps::{Part, Seen, Step};

/// Why an uninstall is not complete although every network is rolled back.
pub(super) const STILL_ROUTED: &str = "two ip rules remain to keep host traffic on Geneve while other nodes advertise their pod subnets; to finish the cleanup, roll back all nodes ([default] transport = geneve, or noverlay uninstall-node --all)";

const USES_GENEVE: &str = "pod traffic uses Geneve";
const ROLLING_BACK: &str = "rolling back to Geneve";

/// Why a network is not as declared. `progress` is the result of [`progress`].
pub(super) fn unbuilt(intent: Intent, progress: Option<String>) -> Option<Unbuilt> {
    let (reason, cause) = match intent {
        Intent::Enable => ("NotSteered", None),
        Intent::Disable(cause) => ("StillSteered", cause.unbuilt()),
    };
    let Some(mut why) = cause else {
        return progress.map(|message| Unbuilt { reason, message });
    };
    why.message.extend(progress.map(|text| format!("; {text}")));
    Some(why)
}

/// Corrects a message for a network that has no tunnel. Whatever keeps other networks on Geneve disconnects this one.
pub(super) fn without_tunnel(mut why: Unbuilt) -> Unbuilt {
    // With its route advertisements enabled, OVN-Kubernetes can route the network itself.
    if !why.is_pending() && why.reason != "RouteAdvertisementsEnabled" {
        let message = why.message.replace(USES_GENEVE, "not routed yet");
        why.message = message.replace(ROLLING_BACK, "removing its routing")
            + "; with spec.network.transport NoOverlay there is no tunnel, so its pods on this node cannot reach other nodes";
    }
    why
}

/// Adds the networks whose annotations are invalid. The network's own annotation takes precedence over any other reason.
pub(super) fn add_invalid_annotations(
    observed: &Observed,
    unbuilt: &mut BTreeMap<NetworkName, Unbuilt>,
) {
    for (name, message) in &observed.overlays.invalid {
        let (reason, message) = ("OutboundSnatAnnotationInvalid", message.clone());
        let entry = unbuilt.entry(name.clone());
        entry.or_insert(Unbuilt { reason, message });
    }
    for (name, wish) in &observed.asked {
        if let Err(message) = &wish.transport {
            let (reason, message) = ("NoOverlayAnnotationInvalid", message.clone());
            unbuilt.insert(name.clone(), Unbuilt { reason, message });
        }
    }
}

/// What a network is waiting for; `None` if it has reached its last step.
pub(super) fn progress(
    step: Step,
    wanted: bool,
    seen: Seen,
    trouble: Option<String>,
) -> Option<String> {
    let waits = match (step, wanted) {
        (Step::Steering, true) | (Step::Absent, false) => return None,
        (Step::Absent | Step::Untracked, true) => match seen.untracked {
            Some(Part::Whole) => "the switch to no-overlay is in progress".to_owned(),
            _ => {
                "the flows for the management port's ACLs are not programmed yet (NB_Global hv_cfg)"
                    .to_owned()
            }
        },
        (Step::Filtered | Step::Host | Step::Ready, true) => match (trouble, seen.untracked) {
            (Some(trouble), _) => trouble,
            (None, Some(Part::Whole)) if is_whole(seen) => {
                "the switch to no-overlay is in progress".to_owned()
            }
            (None, Some(Part::Whole)) => {
                "the host's ip rules and nftables rules are not fully applied yet".to_owned()
            }
            (None, _) => "the management port's ACLs are not in effect".to_owned(),
        },
        (Step::Host, false) if seen.announced == Some(true) => {
            let detail = trouble.map(|trouble| format!("; {trouble}"));
            let detail = detail.unwrap_or_default();
            return Some(format!(
                "{ROLLING_BACK}: waiting until the pod subnets are no longer advertised (check the Node's annotation noverlay.io/underlay-ready and the networks in FRR's bgpd){detail}"
            ));
        }
        (_, false) => return Some(format!("{ROLLING_BACK}, at step {step:?}")),
    };
    Some(format!("{USES_GENEVE}: {waits}"))
}

fn is_whole(seen: Seen) -> bool {
    let mut parts = [seen.filter, seen.rules].into_iter();
    parts.all(|part| part == Some(Part::Whole))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_network_between_steps_has_a_progress_message() {
        let whole = Seen {
            untracked: Some(Part::Whole),
            filter: Some(Part::Whole),
            rules: Some(Part::Whole),
            ..Seen::default()
        };
        assert_eq!(progress(Step::Steering, true, whole, None), None);
        assert_eq!(progress(Step::Absent, false, whole, None), None);
        let said = |step, wanted, seen, trouble: Option<&str>| {
            progress(step, wanted, seen, trouble.map(str::to_owned)).unwrap()
        };
        for (text, word) in [
            (said(Step::Untracked, true, Seen::default(), None), "hv_cfg"),
            (
                said(Step::Host, true, whole, Some("nft failed")),
                "nft failed",
            ),
            (said(Step::Ready, false, whole, None), "step Ready"),
        ] {
            assert!(text.contains(word), "{text}");
        }
    }
}
