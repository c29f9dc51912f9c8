//! Explains a missing route by the reason for which the node-agent skipped it.
//! In: a network's report and a subnet. Out: the reason and its fix.
//! Invariant: a reason whose routes are all listed, and do not cover the subnet, is never chosen.

use api::node_routes::{NetworkRoutes, SkippedRoutes};
use model::Prefix;

/// The reasons that can apply to another node's pod subnet, the most likely first.
const FIXES: [(&str, &str); 8] = [
    (
        "other_link",
        "Peer over the external bridge's link. For other links in build mode, use the overlay cni-routed ([gateway] mode = local and allow-no-uplink = true).",
    ),
    (
        "family_mismatch",
        "Use one numbered session per IP family. For unnumbered BGP, use the overlay cni-routed ([gateway] mode = local and allow-no-uplink = true).",
    ),
    (
        "over_limit",
        "Filter the routes that the node receives, or raise max-imported-routes.",
    ),
    (
        "self_next_hop",
        "Correct the BGP policy that sets this node's own address as the next hop.",
    ),
    (
        "no_gateway",
        "Make the peer advertise the subnet with a next hop address.",
    ),
    (
        "encapsulated",
        "Advertise the subnet as a plain unicast route, without labels or a tunnel.",
    ),
    (
        "not_unicast",
        "Remove the BGP policy or aggregate that makes the route a blackhole.",
    ),
    (
        "prefix_taken",
        "Delete the gateway router's third-party route with the same prefix.",
    ),
];

/// The skip reason and its fix, for a subnet that has a kernel route. A report lists only the first routes of each reason.
pub(crate) fn skip_advice(
    report: &NetworkRoutes,
    subnet: Prefix,
) -> Option<(&'static str, &'static str)> {
    let first = |applies: &dyn Fn(&SkippedRoutes) -> bool| {
        let is_reported = |reason| {
            report
                .skipped
                .iter()
                .any(|s| s.reason == reason && applies(s))
        };
        FIXES.into_iter().find(|(reason, _)| is_reported(*reason))
    };
    let covers = |route: Prefix| route.bits() > 0 && route.contains(&subnet);
    first(&|s| {
        s.examples
            .iter()
            .filter_map(|text| text.parse().ok())
            .any(covers)
    })
    .or_else(|| first(&|s| usize::try_from(s.count).is_ok_and(|all| all > s.examples.len())))
}
