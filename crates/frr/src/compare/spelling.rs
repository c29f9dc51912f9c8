//! One line of frr.conf in the spelling in which FRR shows it.
//! In: the words of a line. Out: the lines that FRR shows for it, and whether they are defaults.
//! Invariant: FRR 8.4 and FRR 10 spell some values differently; both spellings give the same line here.
//! Not here: contexts, and lines that depend on other lines (`parse`).

use std::collections::BTreeMap;
use std::net::IpAddr;

use model::address::Prefix;
use model::frr::without_password;

/// The highest sequence number of each list so far.
pub(super) type Numbers = BTreeMap<String, u32>;

/// What FRR does not show inside a BFD profile, because it is its default.
const PROFILE_DEFAULTS: [&str; 6] = [
    "detect-multiplier 3",
    "receive-interval 300",
    "transmit-interval 300",
    "echo transmit-interval 50",
    "echo receive-interval 50",
    "minimum-ttl 254",
];

/// What FRR does not show inside a router, because it is its default.
const ROUTER_DEFAULTS: [&str; 4] = [
    "bgp router-id 0.0.0.0",
    "bgp graceful-restart restart-time 120",
    "bgp graceful-restart stalepath-time 360",
    "timers bgp 60 180",
];

/// The communities that FRR shows by name.
const COMMUNITIES: [(&str, (u16, u16)); 15] = [
    ("internet", (0, 0)),
    ("graceful-shutdown", (65535, 0)),
    ("accept-own", (65535, 1)),
    ("route-filter-translated-v4", (65535, 2)),
    ("route-filter-v4", (65535, 3)),
    ("route-filter-translated-v6", (65535, 4)),
    ("route-filter-v6", (65535, 5)),
    ("llgr-stale", (65535, 6)),
    ("no-llgr", (65535, 7)),
    ("accept-own-nexthop", (65535, 8)),
    ("blackhole", (65535, 666)),
    ("no-export", (65535, 65281)),
    ("no-advertise", (65535, 65282)),
    ("local-AS", (65535, 65283)),
    ("no-peer", (65535, 65284)),
];

/// The line that opens a context.
pub(super) fn context(words: &[&str]) -> String {
    match *words {
        ["router", "bgp", asn, "vrf", "default"] => format!("router bgp {asn}"),
        ["address-family", family @ ("ipv4" | "ipv6")] => {
            format!("address-family {family} unicast")
        }
        ["peer", ..] => addresses(words),
        _ => words.join(" "),
    }
}

/// The lines that FRR shows for a command.
pub(super) fn lines(words: &[&str], numbers: &mut Numbers) -> Vec<String> {
    let line = match *words {
        ["neighbor", peer, "bfd", "profile", _] => {
            return vec![addresses(&["neighbor", peer, "bfd"]), addresses(words)];
        }
        ["echo-interval", time] => {
            let ways = ["transmit", "receive"];
            return ways.map(|way| format!("echo {way}-interval {time}")).into();
        }
        ["neighbor", peer, "ebgp-multihop"] => {
            addresses(&["neighbor", peer, "ebgp-multihop", "255"])
        }
        ["neighbor", peer, "allowas-in", "3"] => addresses(&["neighbor", peer, "allowas-in"]),
        ["neighbor", peer, "timers", keepalive, hold] => {
            addresses(&["neighbor", peer, "timers", &lowered(keepalive, hold), hold])
        }
        ["timers", "bgp", keepalive, hold] => {
            format!("timers bgp {} {hold}", lowered(keepalive, hold))
        }
        ["neighbor", _, "password", ..] | ["password", ..] | ["enable", "password", ..] => {
            without_password(&addresses(words))
        }
        ["set", "community", ref values @ ..] => format!("set community {}", communities(values)),
        ["ip" | "ipv6", "prefix-list", _, ..] => listed(words, 3, numbers, list_rule),
        ["bgp", "community-list", "standard", _, ..] => listed(words, 4, numbers, community_rule),
        ["bgp", "as-path", "access-list", _, ..]
        | [
            "bgp",
            "community-list" | "large-community-list",
            "standard" | "expanded",
            _,
            ..,
        ] => listed(words, 4, numbers, |rule| rule.join(" ")),
        ["access-list", _, ..] => listed(words, 2, numbers, addresses),
        ["ipv6", "access-list", _, ..] => listed(words, 3, numbers, addresses),
        // The address of an interface keeps its host bits.
        ["ip" | "ipv6", "address", ..] => words.join(" "),
        _ => addresses(words),
    };
    vec![line]
}

/// Whether FRR leaves out a line, as returned by [`lines`].
pub(super) fn is_default(line: &str, context: &[String]) -> bool {
    match *line.split(' ').collect::<Vec<_>>() {
        ["neighbor", _, "port", "179"] | ["neighbor", _, "send-community", ..] => true,
        _ if context.last().is_some_and(|c| c.starts_with("profile ")) => {
            PROFILE_DEFAULTS.contains(&line)
        }
        _ => ROUTER_DEFAULTS.contains(&line),
    }
}

/// The setting of a line, if a later line for that setting replaces it.
pub(super) fn setting(line: &str) -> Option<String> {
    let words: Vec<&str> = line.split(' ').collect();
    let length = match *words.as_slice() {
        ["neighbor", peer, "route-map" | "prefix-list", _, way] => {
            return Some(format!("neighbor {peer} {} {way}", words.get(2)?));
        }
        ["neighbor", _, "timers", "connect", _] | ["neighbor", _, "bfd", "profile", _] => 4,
        [
            "neighbor",
            _,
            "timers" | "remote-as" | "local-as" | "port" | "update-source" | "ebgp-multihop"
            | "description",
            _,
            ..,
        ] if words.get(3) != Some(&"delayopen") => 3,
        ["bgp", "router-id", _]
        | ["timers", "bgp", ..]
        | [
            "set",
            "community" | "large-community" | "local-preference" | "metric",
            ..,
        ]
        | ["echo", _, _] => 2,
        [
            "detect-multiplier" | "receive-interval" | "transmit-interval" | "minimum-ttl",
            _,
        ] => 1,
        _ => return None,
    };
    Some(words.get(..length)?.join(" "))
}

/// FRR lowers a keepalive time to a third of the hold time.
fn lowered(keepalive: &str, hold: &str) -> String {
    match (keepalive.parse::<u32>(), hold.parse::<u32>()) {
        (Ok(keepalive), Ok(hold)) => keepalive.min(hold / 3).to_string(),
        _ => keepalive.to_owned(),
    }
}

/// Communities sorted by value, each once, and by name if they have one. Other words, such as `additive`, come last.
fn communities(words: &[&str]) -> String {
    let value = |word: &str| {
        let named = COMMUNITIES.iter().find(|(name, _)| *name == word);
        named.map(|(_, value)| *value).or_else(|| {
            let (high, low) = word.split_once(':')?;
            Some((high.parse().ok()?, low.parse().ok()?))
        })
    };
    let mut values: Vec<(u16, u16)> = words.iter().filter_map(|word| value(word)).collect();
    values.sort_unstable();
    values.dedup();
    let shown = values.into_iter().map(|(high, low)| {
        let named = COMMUNITIES.iter().find(|(_, value)| *value == (high, low));
        named.map_or_else(|| format!("{high}:{low}"), |(name, _)| (*name).to_owned())
    });
    let others = words.iter().filter(|word| value(word).is_none());
    let all: Vec<String> = shown.chain(others.map(|word| (*word).to_owned())).collect();
    all.join(" ")
}

fn community_rule(rule: &[&str]) -> String {
    let split = rule.split_first();
    split.map_or_else(String::new, |(action, values)| {
        format!("{action} {}", communities(values))
    })
}

/// An entry of a list, with its sequence number. The first `length` words name the list.
fn listed(
    words: &[&str],
    length: usize,
    numbers: &mut Numbers,
    rule: fn(&[&str]) -> String,
) -> String {
    let (list, rest) = words.split_at(length.min(words.len()));
    let list = list.join(" ");
    let last = numbers.entry(list.clone()).or_default();
    let (number, rest) = match *rest {
        ["seq", number, ref rest @ ..] => (number.to_owned(), rest),
        // FRR counts on in fives.
        ["permit" | "deny", ..] => (
            (*last / 5).saturating_add(1).saturating_mul(5).to_string(),
            rest,
        ),
        _ => return words.join(" "),
    };
    *last = (*last).max(number.parse().unwrap_or(0));
    format!("{list} seq {number} {}", rule(rest))
}

/// What follows the number in a prefix-list entry: `ge` before `le`, the prefix without host bits.
pub(crate) fn list_rule(rest: &[&str]) -> String {
    let bound = |word: &str| {
        let mut pairs = rest.windows(2);
        pairs.find_map(|pair| match *pair {
            [found, value] if found == word => Some(value),
            _ => None,
        })
    };
    let state = rest.first().copied().unwrap_or_default();
    let net = prefix(rest.get(1).copied().unwrap_or_default());
    let (ge, le) = (bound("ge"), bound("le"));
    let net = match (net.as_str(), ge, le) {
        ("0.0.0.0/0", None, Some("32")) | ("::/0", None, Some("128")) => {
            return format!("{state} any");
        }
        _ => net,
    };
    let mut out = format!("{state} {net}");
    for (word, value) in [("ge", ge), ("le", le)] {
        if let Some(value) = value {
            out.push_str(&format!(" {word} {value}"));
        }
    }
    out
}

/// The words as a line, with addresses in canonical form and prefixes without host bits.
fn addresses(words: &[&str]) -> String {
    let canonical = |word: &&str| {
        word.parse::<IpAddr>()
            .map_or_else(|_| prefix(word), |ip| ip.to_string())
    };
    words.iter().map(canonical).collect::<Vec<_>>().join(" ")
}

fn prefix(text: &str) -> String {
    text.parse::<Prefix>()
        .map_or_else(|_| text.to_owned(), |prefix| prefix.to_string())
}
