//! The raw configuration with which FRR advertises the node-agent's kernel routes.
//!
//! Invariant: it names no pod, so pods come and go without a reload. Equal requests give equal lines in all objects of a node.

use model::frr::{Advertise, Neighbor, Router};
use model::originated::ADVERTISED_METRIC;
use model::{Family, Network, Prefix};

/// The numbers of the generated prefix-list entries stay below this one.
const FIRST_ENTRY: usize = 1_000_000;
const ENTRIES_PER_NETWORK: usize = 1000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// The network's whole ranges.
    Range,
    /// Single addresses in them.
    Pods,
}

fn keyword(family: Family) -> &'static str {
    match family {
        Family::V4 => "ip",
        Family::V6 => "ipv6",
    }
}

/// A number for each family's route-map entry.
fn position(family: Family) -> u8 {
    match family {
        Family::V4 => 1,
        Family::V6 => 2,
    }
}

/// The network's ranges, each with a prefix-list entry number that no other network has.
fn numbered(network: &Network) -> impl Iterator<Item = (usize, Prefix)> {
    (FIRST_ENTRY + ENTRIES_PER_NETWORK * usize::from(network.id)..).zip(network.prefixes())
}

/// `bound` is `ge` or `le`, and applies to the length of an address.
fn entry(list: &str, (number, range): (usize, Prefix), bound: Option<&str>) -> String {
    let (ip, length) = (keyword(range.family()), range.family().host_len());
    let bound = bound.map_or_else(String::new, |word| format!(" {word} {length}"));
    format!("{ip} prefix-list {list} seq {number} permit {range}{bound}\n")
}

fn match_list(map: &str, action: &str, family: Family, list: &str) -> String {
    let (number, ip) = (position(family), keyword(family));
    format!("route-map {map} {action} {number}\n match {ip} address prefix-list {list}\nexit\n")
}

/// Makes the routes known to the BGP instance of their VRF.
pub(super) fn redistribution(kind: Kind, network: &Network, router: &Router) -> String {
    let (map, mut out) = match kind {
        Kind::Range => {
            let map = "noverlay-border".to_owned();
            let text =
                format!("route-map {map} permit 1\n match metric {ADVERTISED_METRIC}\nexit\n");
            (map, text)
        }
        Kind::Pods => {
            let map = format!("noverlay-pods-{}", network.id);
            let entries = numbered(network).map(|range| entry(&map, range, Some("ge")));
            let families = network.families().into_iter();
            let matches = families.map(|family| match_list(&map, "permit", family, &map));
            let text = entries.chain(matches).collect();
            (map, text)
        }
    };
    out += &match router.vrf.as_str() {
        "" => format!("router bgp {}\n", router.asn),
        vrf => format!("router bgp {} vrf {vrf}\n", router.asn),
    };
    for family in network.families() {
        out += &format!(
            " address-family ip{} unicast\n  redistribute kernel route-map {map}\n exit-address-family\n",
            family.version()
        );
    }
    out + "exit\n"
}

/// Adds the routes to a neighbor's generated prefix-lists, and rejects them if the neighbor sends them back.
pub(super) fn filters(
    kind: Kind,
    network: &Network,
    stem: &str,
    neighbor: &Neighbor,
    original: Option<&Advertise>,
) -> String {
    let (sent, rejected) = match kind {
        Kind::Range => (None, Some("le")),
        Kind::Pods => (Some("ge"), Some("ge")),
    };
    let (advertised, own) = (&neighbor.advertise.prefixes, format!("{stem}-noverlay-own"));
    // A list that permits nothing starts with `deny any`.
    let is_carried = |family: &Family| advertised.iter().any(|own| own.family() == *family);
    let mut out = String::new();
    for (number, range) in numbered(network).filter(|(_, range)| is_carried(&range.family())) {
        let mut lists = vec![format!("{stem}-allowed-ip{}", range.family().version())];
        lists.extend(original.into_iter().flat_map(|a| modifiers(a, stem, range)));
        // A cluster with one node may have a range that the generated entries already cover.
        lists.retain(|_| kind == Kind::Pods || !advertised.contains(&range));
        out.extend(lists.iter().map(|list| entry(list, (number, range), sent)));
        out += &entry(&own, (number, range), rejected);
    }
    // The generated inbound entries continue the numbers of the outbound ones, so 1 and 2 are free.
    let families = network.families().into_iter().filter(is_carried);
    out.extend(families.map(|family| match_list(&format!("{stem}-in"), "deny", family, &own)));
    out
}

/// The lists that give a community or local preference to the whole range.
fn modifiers(advertise: &Advertise, stem: &str, range: Prefix) -> Vec<String> {
    let ip = keyword(range.family());
    let covers = |prefixes: &[Prefix]| prefixes.iter().any(|prefix| prefix.contains(&range));
    let communities = advertise.communities.iter().filter(|(_, all)| covers(all));
    let preferences = advertise.local_prefs.iter().filter(|(_, all)| covers(all));
    communities
        .map(|(value, _)| format!("{stem}-{value}-{ip}-community-prefixes"))
        .chain(preferences.map(|(value, _)| format!("{stem}-{value}-{ip}-localpref-prefixes")))
        .collect()
}
