//! Single lines that FRR rejects while it loads the rest of the file.
//! In: a merged configuration. Out: problems with object and field.
//! Invariant: frr-k8s accepts all of these, and each reload then fails.
//! Not here: values that invalidate the whole file (`refused`).

use std::net::IpAddr;

use model::address::Prefix;
use model::frr::RemoteAs;
use model::problem::Problem;

use super::{field_problem, problem, router_problem};
use crate::config::{
    NeighborConfig, NodeConfig, RouterConfig, is_internal, subject, vrf_key, vrf_name,
};

const REASON: &str = "LineRejected";
/// bfdd accepts 64 bytes, but bgpd truncates a reference to 63.
const LONGEST_PROFILE_NAME: usize = 63;

pub(super) fn lint_neighbor(
    router: &RouterConfig,
    neighbor: &NeighborConfig,
    problems: &mut Vec<Problem>,
) {
    let mut report = |text: &str| problems.push(problem(router, neighbor, REASON, text));
    let session = &neighbor.session;
    if let Some(local) = session.local_as {
        if session.remote_as == RemoteAs::Internal {
            report(&format!(
                "localASN {local} is set with dynamicASN internal; FRR 8.4 allows localASN only for eBGP"
            ));
        } else if session.remote_as == RemoteAs::Number(local) {
            report(&format!(
                "localASN {local} equals the neighbor's asn; FRR 8.4 requires another number"
            ));
        }
    }
    if session.ebgp_multi_hop && neighbor.peer.ip().is_none() && !is_internal(router.asn, session) {
        report(
            "FRR rejects ebgpMultiHop for a neighbor on an interface; use address, or remove ebgpMultiHop",
        );
    }
    if let Some(source) = &session.source
        && source.parse::<Prefix>().is_ok()
    {
        report(&format!(
            "FRR rejects sourceaddress {source}; remove the prefix length"
        ));
    }
}

pub(super) fn lint_router(router: &RouterConfig, problems: &mut Vec<Problem>) {
    let own = vrf_name(&router.vrf);
    if router.imports.contains(own) {
        let text = format!("imports names VRF {own}; FRR rejects importing a VRF into itself");
        problems.push(router_problem(router, REASON, &text));
    }
    if router.imports.contains("route-map") {
        let text = "imports names VRF route-map; FRR reads that as a keyword and rejects the line";
        problems.push(router_problem(router, REASON, text));
    }
    for prefix in &router.prefixes {
        if matches!(prefix.network(), IpAddr::V6(ip) if ip.is_unicast_link_local()) {
            let text = format!("prefixes has {prefix}; FRR rejects link-local prefixes");
            problems.push(router_problem(router, REASON, &text));
        }
    }
}

pub(super) fn lint_config(config: &NodeConfig, problems: &mut Vec<Problem>) {
    for (name, sources) in &config.bfd_sources {
        if name.len() > LONGEST_PROFILE_NAME {
            let text = format!(
                "the name has {} bytes; FRR can use at most {LONGEST_PROFILE_NAME}, so no session gets this profile",
                name.len()
            );
            let field = format!("bfdProfiles[{name}]");
            problems.push(field_problem(&field, sources, REASON, &text));
        }
    }
    for raw in &config.raw {
        for (asn, vrf) in raw.config.lines().filter_map(router_line) {
            let mut routers = config.routers.iter();
            if let Some(router) = routers.find(|r| r.vrf == vrf && r.asn.get() != asn) {
                let text = format!(
                    "raw.rawConfig of {} has router bgp {asn}, but VRF {} has asn {}; FRR rejects a second AS number",
                    raw.source,
                    vrf_name(vrf),
                    router.asn
                );
                problems.push(Problem::new(subject(&raw.source), REASON, text));
            }
        }
    }
}

/// The AS number and VRF of a `router bgp` line.
fn router_line(line: &str) -> Option<(u32, &str)> {
    match *line.split_whitespace().collect::<Vec<_>>() {
        ["router", "bgp", asn] => Some((asn.parse().ok()?, "")),
        ["router", "bgp", asn, "vrf", vrf] => Some((asn.parse().ok()?, vrf_key(vrf))),
        _ => None,
    }
}
