//! Fields that FRR accepts, but that do nothing or keep the session from coming up.
//! In: a neighbor or router of a merged configuration. Out: problems with object and field.
//! Invariant: neither FRR nor frr-k8s reports any of these.
//! Not here: values that FRR changes (`effect`) or rejects (`lines`, `refused`).

use std::net::IpAddr;

use model::address::Prefix;
use model::frr::{Peer, RemoteAs};
use model::problem::Problem;

use super::{problem, router_problem};
use crate::config::{Families, NeighborConfig, NodeConfig, RouterConfig, is_internal};

const NO_EFFECT: &str = "NoEffect";
const NO_SESSION: &str = "NoSession";
/// `IFNAMSIZ` without the terminating zero.
const LONGEST_DEVICE_NAME: usize = 15;
const DEVICE_NAME: &str = "at most 15 bytes, without / or :";

pub(super) fn lint_neighbor(
    config: &NodeConfig,
    router: &RouterConfig,
    neighbor: &NeighborConfig,
    problems: &mut Vec<Problem>,
) {
    for text in unused_fields(config, router, neighbor) {
        problems.push(problem(router, neighbor, NO_EFFECT, &text));
    }
    let faults = [unusable_peer(config, neighbor), unusable_source(neighbor)];
    for fault in faults.into_iter().flatten() {
        let text = format!("{fault}, so FRR cannot open the session");
        problems.push(problem(router, neighbor, NO_SESSION, &text));
    }
}

pub(super) fn lint_router(router: &RouterConfig, problems: &mut Vec<Problem>) {
    if router.id.as_deref() == Some("0.0.0.0") {
        let text = "id 0.0.0.0 is ignored; FRR chooses the router ID";
        problems.push(router_problem(router, NO_EFFECT, text));
    }
    if !is_device_name(&router.vrf) {
        let text = format!(
            "vrf {:?} cannot be the name of a Linux VRF ({DEVICE_NAME}), so the router stays inactive",
            router.vrf
        );
        problems.push(router_problem(router, NO_EFFECT, &text));
    }
}

fn unused_fields(
    config: &NodeConfig,
    router: &RouterConfig,
    neighbor: &NeighborConfig,
) -> Vec<String> {
    let session = &neighbor.session;
    let internal = is_internal(router.asn, session)
        || session.local_as.map(RemoteAs::Number) == Some(session.remote_as);
    let mut out = Vec::new();
    if internal && session.ebgp_multi_hop {
        out.push("ebgpMultiHop is ignored, because the session is iBGP".to_owned());
    }
    for value in neighbor.advertise.local_prefs.keys().filter(|_| !internal) {
        out.push(format!(
            "withLocalPref {value} is ignored, because BGP sends no local preference to an eBGP neighbor"
        ));
    }
    let mut profiles = config.bfd_profiles.iter();
    let profile = profiles.find(|profile| Some(&profile.name) == session.bfd_profile.as_ref());
    // For iBGP, and for IPv6 without the connected check, the node's subnets decide whether BFD is multihop.
    if let Some(profile) = profile.filter(|_| !internal) {
        let name = &profile.name;
        if session.ebgp_multi_hop && profile.echo_mode {
            out.push(format!(
                "echoMode of bfdProfile {name} is ignored, because ebgpMultiHop makes BFD multihop"
            ));
        }
        let single_hop = !session.ebgp_multi_hop && neighbor.families() != Families::V6;
        if single_hop && profile.minimum_ttl.is_some_and(|ttl| ttl != 254) {
            out.push(format!(
                "minimumTtl of bfdProfile {name} is ignored, because it applies only with ebgpMultiHop"
            ));
        }
    }
    out
}

fn unusable_peer(config: &NodeConfig, neighbor: &NeighborConfig) -> Option<String> {
    if let Peer::Interface(name) = &neighbor.peer {
        return (!is_device_name(name) || name.parse::<IpAddr>().is_ok())
            .then(|| format!("interface {name:?} is not an interface name ({DEVICE_NAME})"));
    }
    let ip = neighbor.peer.ip()?;
    if !is_unicast(ip) {
        return Some(format!("address {ip} is not a unicast address"));
    }
    // Raw configuration can add `neighbor ADDRESS interface NAME`.
    let has_link = || {
        let mut raw = config.raw.iter();
        neighbor.session.source.is_some() || raw.any(|raw| raw.config.contains(" interface "))
    };
    (matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local()) && !has_link())
        .then(|| format!("address {ip} is link-local and has no interface (use interface instead)"))
}

fn unusable_source(neighbor: &NeighborConfig) -> Option<String> {
    let source = neighbor.session.source.as_deref()?;
    if let Ok(ip) = source.parse::<IpAddr>() {
        let peer = neighbor.peer.ip()?;
        return (ip.is_ipv4() != peer.is_ipv4())
            .then(|| format!("sourceaddress {ip} and address {peer} have different IP families"));
    }
    // FRR takes a mistyped address for an interface name. `lines` reports a prefix.
    let numeric = source.contains('.') && source.chars().all(|c| c == '.' || c.is_ascii_digit());
    (numeric || !(is_device_name(source) || source.parse::<Prefix>().is_ok()))
        .then(|| format!("sourceaddress {source:?} is neither an IP address nor an interface name"))
}

fn is_unicast(ip: IpAddr) -> bool {
    !(ip.is_unspecified() || ip.is_multicast() || matches!(ip, IpAddr::V4(ip) if ip.is_broadcast()))
}

/// White space is not checked here: `refused` reports it.
fn is_device_name(name: &str) -> bool {
    name.len() <= LONGEST_DEVICE_NAME && !name.contains(['/', ':'])
}
