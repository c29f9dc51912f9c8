//! What makes FRR refuse the whole file, or a line without which there is no session, though neither the schema nor frr-k8s
//! notices.
//! In: a merged configuration. Out: problems with object and field.
//! Invariant: with one of these the node keeps its last good configuration, and frr-k8s tries again every 30 s for ever.
//! Not here: the syntax of raw text; only FRR knows it.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

use model::address::Family;
use model::frr::LONGEST_PASSWORD;
use model::problem::Problem;

use super::{field_problem, problem, router_problem};
use crate::config::{NeighborConfig, NodeConfig, RouterConfig};

/// Everything for which FRR will refuse the whole file, or a line without which there is no session, sorted.
#[must_use]
pub fn refused(config: &NodeConfig) -> Vec<Problem> {
    let mut problems = Vec::new();
    lint(config, &mut problems);
    problems.sort();
    problems.dedup();
    problems
}

pub(super) fn lint(config: &NodeConfig, problems: &mut Vec<Problem>) {
    for router in &config.routers {
        lint_router(router, problems);
        for neighbor in &router.neighbors {
            lint_ranges(router, neighbor, problems);
            lint_password(router, neighbor, problems);
            lint_words(router, neighbor, problems);
            lint_hold_time(router, neighbor, problems);
            lint_next_hops(router, neighbor, problems);
        }
    }
    lint_profiles(config, problems);
}

/// Profiles that no neighbor names: they stand in the file all the same.
fn lint_profiles(config: &NodeConfig, problems: &mut Vec<Problem>) {
    let neighbors = config.routers.iter().flat_map(|r| r.neighbors.iter());
    let named: BTreeSet<&str> = neighbors
        .filter_map(|n| n.session.bfd_profile.as_deref())
        .collect();
    for (name, sources) in &config.bfd_sources {
        let (reason, fault) = if name.is_empty() {
            ("BfdProfileName", "is empty")
        } else if has_space(name) && !named.contains(name.as_str()) {
            ("WhiteSpace", "contains white space")
        } else {
            continue;
        };
        let field = format!("bfdProfiles[{name}]");
        let text = format!("the name {fault}; FRR rejects the entire configuration");
        problems.push(field_problem(&field, sources, reason, &text));
    }
}

fn lint_router(router: &RouterConfig, problems: &mut Vec<Problem>) {
    let mut say = |reason, text: String| {
        let text = format!("{text}; FRR rejects the entire configuration");
        problems.push(router_problem(router, reason, &text));
    };
    if let Some(id) = &router.id
        && id.parse::<Ipv4Addr>().is_err()
    {
        say("RouterId", format!("id {id:?} is not an IPv4 address"));
    }
    if has_space(&router.vrf) {
        say(
            "WhiteSpace",
            format!("vrf {:?} contains white space", router.vrf),
        );
    }
    for import in router.imports.iter().filter(|import| has_space(import)) {
        let text = format!("imports names VRF {import:?}, which contains white space");
        say("WhiteSpace", text);
    }
    if router.imports.contains("") {
        let text = "imports has an entry without a VRF (use default for the default VRF)";
        say("ImportEmpty", text.to_owned());
    }
}

fn lint_ranges(router: &RouterConfig, neighbor: &NeighborConfig, problems: &mut Vec<Problem>) {
    for range in &neighbor.receive.prefixes {
        let longest = range.prefix.family().host_len();
        for (field, value) in [("ge", range.ge), ("le", range.le)] {
            let Some(value) = value.filter(|value| *value > longest) else {
                continue;
            };
            let family = match range.prefix.family() {
                Family::V4 => "IPv4",
                Family::V6 => "IPv6",
            };
            let text = format!(
                "toReceive prefix {} has {field} {value}; {family} allows at most {longest}, and FRR rejects the entire configuration",
                range.prefix
            );
            problems.push(problem(router, neighbor, "PrefixLength", &text));
        }
    }
}

fn lint_password(router: &RouterConfig, neighbor: &NeighborConfig, problems: &mut Vec<Problem>) {
    let password = neighbor.session.password.as_deref().unwrap_or_default();
    if password.contains(char::is_whitespace) {
        let text = "the password contains white space; FRR rejects the entire configuration";
        problems.push(problem(router, neighbor, "PasswordWhitespace", text));
    }
    if password.len() > LONGEST_PASSWORD {
        let text = format!(
            "the password has {} bytes; FRR accepts at most {LONGEST_PASSWORD}, so the session goes down",
            password.len()
        );
        problems.push(problem(router, neighbor, "PasswordLength", &text));
    }
}

fn lint_hold_time(router: &RouterConfig, neighbor: &NeighborConfig, problems: &mut Vec<Problem>) {
    // The line is written only with both timers, and the keepalive time never exceeds the hold time.
    let session = &neighbor.session;
    if let (Some(hold), Some(_)) = (session.hold_time, session.keepalive_time)
        && hold > u64::from(u16::MAX)
    {
        let text = format!(
            "holdTime {hold}s is out of range; at most 65535s is allowed, and FRR rejects the entire configuration"
        );
        problems.push(problem(router, neighbor, "TimerRange", &text));
    }
}

/// FRR commits route-maps and prefix-lists in batches, so it rejects other filters together with such a next hop.
fn lint_next_hops(router: &RouterConfig, neighbor: &NeighborConfig, problems: &mut Vec<Problem>) {
    let out = &neighbor.advertise;
    let v4 = out
        .next_hop_v4
        .filter(|ip| matches!(ip.octets(), [0 | 127 | 224.., ..]));
    let v6 = out.next_hop_v6.filter(|ip| {
        ip.is_unspecified() || ip.is_loopback() || ip.is_multicast() || ip.is_unicast_link_local()
    });
    for hop in [v4.map(IpAddr::V4), v6.map(IpAddr::V6)]
        .into_iter()
        .flatten()
    {
        let text = format!(
            "toAdvertise.nextHop {hop} is not a global unicast address; FRR rejects it together with other route-maps and prefix-lists"
        );
        problems.push(problem(router, neighbor, "NextHopInvalid", &text));
    }
}

/// Fields that are one word of a line.
fn lint_words(router: &RouterConfig, neighbor: &NeighborConfig, problems: &mut Vec<Problem>) {
    let session = &neighbor.session;
    let words = [
        ("sourceaddress", session.source.as_deref()),
        ("bfdProfile", session.bfd_profile.as_deref()),
        ("interface", Some(neighbor.peer.as_str())),
    ];
    for (field, word) in words {
        if let Some(word) = word.filter(|word| has_space(word)) {
            let text = format!(
                "{field} {word:?} contains white space; FRR rejects the entire configuration"
            );
            problems.push(problem(router, neighbor, "WhiteSpace", &text));
        }
    }
}

fn has_space(text: &str) -> bool {
    text.contains(char::is_whitespace)
}
