//! Decides whether a border node advertises a range. No I/O.
//!
//! Invariant: one unreachable node withdraws nothing, because all border nodes would lose it together. Without a probe result,
//! the range stays as it is, so a restart of the agent changes no route.

use model::originated::ADVERTISED_METRIC;
use model::route::{KernelRoute, MAIN_TABLE, RouteKind};
use probes::{Cause, Verdict};

use super::site::Range;
use crate::probing::Results;

/// The route of a withdrawn range stays, because reverse path filters need it for the replies that the node forwards.
const WITHDRAWN_METRIC: u32 = ADVERTISED_METRIC + 1;
const NO_ANSWER: &str = "no node behind it answers the probes";

#[derive(Debug, Clone, Copy)]
pub(super) struct Evidence<'a> {
    /// `None` if probes are turned off.
    pub(super) probes: Option<&'a Results>,
    pub(super) is_switch_stopped: bool,
    pub(super) is_encrypted: bool,
}

/// The range's kernel route, and why the range is not advertised.
pub(super) fn plan(
    range: &Range,
    evidence: Evidence<'_>,
    existing: &[KernelRoute],
) -> (KernelRoute, Option<&'static str>) {
    let was_advertised = existing.iter().any(|route| {
        (route.table, route.prefix, route.metric) == (MAIN_TABLE, range.prefix, ADVERTISED_METRIC)
    });
    let obstacle = match reaches(range, evidence) {
        Some(result) => result.err(),
        None => (!was_advertised).then_some("the probes have no result yet"),
    };
    let route = KernelRoute {
        table: MAIN_TABLE,
        prefix: range.prefix,
        metric: obstacle.map_or(ADVERTISED_METRIC, |_| WITHDRAWN_METRIC),
        // Packets for a subnet that no node has must not return to the router.
        kind: range.path.map_or(RouteKind::Other, |_| RouteKind::Unicast),
        paths: range.path.into_iter().collect(),
    };
    (route, obstacle)
}

fn reaches(range: &Range, evidence: Evidence<'_>) -> Option<Result<(), &'static str>> {
    if evidence.is_encrypted {
        return Some(Err(
            "[encryption] type = wireguard is not supported with border nodes",
        ));
    } else if range.is_overlay && evidence.is_switch_stopped {
        return Some(Err("Open vSwitch is stopped"));
    } else if range.is_overlay && range.network.is_default() && range.path.is_none() {
        return Some(Err("the management port is down"));
    }
    let Some(results) = evidence.probes.filter(|_| !range.behind.is_empty()) else {
        return Some(Ok(()));
    };
    let is_reached = if range.is_overlay {
        let answers = results.tunnel_answers.as_ref()?;
        range.behind.values().any(|node| answers.contains(node))
    } else {
        is_routed(range, results)?
    };
    Some(is_reached.then_some(()).ok_or(NO_ANSWER))
}

/// The host forwards only over the underlay, so a fallback tunnel does not count.
fn is_routed(range: &Range, results: &Results) -> Option<bool> {
    let results = results.networks.get(&range.network)?;
    // A subnet without a BGP route has no verdict.
    let (mut has_failed, mut is_pending) = (results.reach.unreachable > 0, false);
    for ((subnet, _), verdict) in results.verdicts.iter() {
        match verdict {
            _ if !range.behind.contains_key(subnet) => {}
            Verdict::Working | Verdict::Held | Verdict::Failed(Cause::LargePacketsLost) => {
                return Some(true);
            }
            Verdict::Unknown | Verdict::Silent | Verdict::Failed(Cause::CannotProbe) => {
                is_pending = true;
            }
            Verdict::Failed(_) => has_failed = true,
        }
    }
    (has_failed && !is_pending).then_some(false)
}
