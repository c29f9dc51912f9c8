//! A text of frr.conf as contexts and lines, in the one form that FRR would show.
//! In: any text that FRR loads. Out: contexts with their lines.
//! Invariant: contexts follow from words, not from margins, as in FRR's shell; a second showing of a context adds to the first.
//! Not here: comparing, the spelling of a single line (`spelling`).

use std::collections::BTreeMap;

use super::spelling::{self, Numbers};
use super::{Config, NHT, vtysh};

/// Lines that say nothing about routing, or that FRR takes from elsewhere.
const IGNORED: [&[&str]; 16] = [
    &["frr"],
    &["hostname"],
    &["domainname"],
    &["log"],
    &["debug"],
    &["service"],
    &["no", "service"],
    &["no", "log"],
    &["Building", "configuration..."],
    &["Current", "configuration:"],
    &["ip", "forwarding"],
    &["no", "ip", "forwarding"],
    &["ipv6", "forwarding"],
    &["no", "ipv6", "forwarding"],
    &["no", "zebra", "nexthop", "kernel", "enable"],
    &["line", "vty"],
];

/// `neighbor` commands of the router itself.
const SESSION_WORDS: [&str; 14] = [
    "remote-as",
    "interface",
    "local-as",
    "description",
    "port",
    "password",
    "passive",
    "shutdown",
    "timers",
    "update-source",
    "ebgp-multihop",
    "disable-connected-check",
    "graceful-restart",
    "bfd",
];

/// `neighbor` commands of an address family. Directly under the router, they apply to IPv4 unicast.
const FAMILY_WORDS: [&str; 12] = [
    "activate",
    "route-map",
    "prefix-list",
    "next-hop-self",
    "route-reflector-client",
    "soft-reconfiguration",
    "allowas-in",
    "as-override",
    "default-originate",
    "maximum-prefix",
    "send-community",
    "weight",
];

pub(super) const IPV4_UNICAST: &str = "address-family ipv4 unicast";

/// Reads a text.
#[must_use]
pub fn parse(text: &str) -> Config {
    let mut reader = Reader::default();
    for line in vtysh::configuration(text) {
        reader.read(&line.split_whitespace().collect::<Vec<_>>());
    }
    let mut config = reader.config;
    drop_internal_multihop(&mut config);
    drop_empty_frames(&mut config);
    // frr-agent leaves an empty instance if bgpd cannot delete it.
    config.retain(|context, lines| {
        !(lines.is_empty() && matches!(&context[..], [only] if only.starts_with("router bgp ")))
    });
    config
}

/// FRR shows neither an empty family nor the frame around profiles, and every VRF and link of the kernel.
pub(super) fn drop_empty_frames(config: &mut Config) {
    config.retain(|context, lines| {
        let last = context.last().map_or("", String::as_str);
        let frame = ["address-family ", "vrf ", "interface "];
        let is_frame = ["", "bfd"].contains(&last) || frame.iter().any(|w| last.starts_with(w));
        !(lines.is_empty() && is_frame)
    });
}

#[derive(Default)]
struct Reader {
    config: Config,
    context: Vec<String>,
    numbers: Numbers,
    /// The current line of each setting that has a single value, by context and setting.
    values: BTreeMap<(Vec<String>, String), String>,
}

impl Reader {
    fn read(&mut self, words: &[&str]) {
        match *words {
            [] => {}
            [first, ..] if first.starts_with(['!', '#']) => {}
            _ if IGNORED.iter().any(|ignored| words.starts_with(ignored)) => {}
            // frr-agent sets the global time at run time.
            ["bgp", "graceful-restart", "select-defer-time", _] if self.context.is_empty() => {}
            ["end"] => self.context.clear(),
            ["exit" | "exit-address-family" | "exit-vrf" | "exit-vni"] => {
                self.context.pop();
            }
            _ => {
                self.context.truncate(depth_of(words, &self.context));
                if opens(words, &self.context) {
                    self.context.push(spelling::context(words));
                    self.config.entry(self.context.clone()).or_default();
                } else {
                    for line in spelling::lines(words, &mut self.numbers) {
                        self.add(words, line);
                    }
                }
            }
        }
    }

    fn add(&mut self, words: &[&str], line: String) {
        let mut context = self.context.clone();
        let in_router = matches!(context.as_slice(), [only] if only.starts_with("router bgp"));
        if in_router && is_family_command(words) {
            context.push(IPV4_UNICAST.to_owned());
        }
        let replaced = spelling::setting(&line)
            .and_then(|setting| self.values.insert((context.clone(), setting), line.clone()));
        let is_default = spelling::is_default(&line, &context);
        let lines = self.config.entry(context).or_default();
        if let Some(replaced) = replaced {
            lines.remove(&replaced);
        }
        // A command and its negation cancel out. The default of NHT depends on the version, so there the last one stays.
        let positive = line.strip_prefix("no ");
        let opposite = positive.map_or_else(|| format!("no {line}"), str::to_owned);
        let cancelled = lines.remove(&opposite) && !NHT.contains(&positive.unwrap_or(&line));
        if !cancelled && !is_default {
            lines.insert(line);
        }
    }
}

fn is_family_command(words: &[&str]) -> bool {
    match *words {
        ["no", ref rest @ ..] => rest.first() != Some(&"no") && is_family_command(rest),
        ["neighbor", _, word, ..] => FAMILY_WORDS.contains(&word),
        [word, ..] => [
            "network",
            "redistribute",
            "aggregate-address",
            "maximum-paths",
        ]
        .contains(&word),
        [] => false,
    }
}

/// FRR ignores `ebgp-multihop` for an iBGP neighbor, and does not show it.
fn drop_internal_multihop(config: &mut Config) {
    for (context, lines) in config {
        let router = context
            .last()
            .and_then(|last| last.strip_prefix("router bgp "));
        let Some(asn) = router.and_then(|rest| rest.split(' ').next()) else {
            continue;
        };
        let ignored = lines.iter().filter_map(|line| {
            let (neighbor, _) = line.split_once(" ebgp-multihop ")?;
            let has = |remote: &str| lines.contains(&format!("{neighbor} remote-as {remote}"));
            (has(asn) || has("internal")).then(|| line.clone())
        });
        for line in ignored.collect::<Vec<_>>() {
            lines.remove(&line);
        }
    }
}

/// How many of the open contexts a line leaves open.
fn depth_of(words: &[&str], context: &[String]) -> usize {
    let inside = |word: &str| context.first().is_some_and(|c| c.starts_with(word));
    match *words {
        ["address-family", ..] if inside("router ") => 1,
        ["profile" | "peer", ..] if inside("bfd") => 1,
        _ if opens(words, &[]) => 0,
        ["no", "ip" | "ipv6", "nht", ..] | ["ip" | "ipv6", "nht" | "route" | "protocol", ..] => {
            usize::from(inside("vrf "))
        }
        ["ip" | "ipv6", "prefix-list" | "access-list", ..] | ["access-list", ..] => 0,
        [
            "bgp",
            "community-list" | "large-community-list" | "extcommunity-list" | "as-path",
            ..,
        ] => 0,
        ["match" | "set" | "on-match" | "call" | "continue", ..] if inside("route-map ") => 1,
        ["description", ..] => context.len(),
        _ if inside("route-map ") => 0,
        // FRR leaves an unclosed address family for a command of the router.
        ["neighbor", _, word, ..] if inside("router ") && SESSION_WORDS.contains(&word) => 1,
        ["bgp", word, ..] | ["no", "bgp", word, ..] if inside("router ") && word != "dampening" => {
            1
        }
        _ => context.len(),
    }
}

fn opens(words: &[&str], context: &[String]) -> bool {
    match *words {
        ["router", _, ..] | ["bfd"] | ["vrf", _] | ["interface", _] => context.is_empty(),
        ["route-map", _, "permit" | "deny", _] => context.is_empty(),
        ["address-family", ..] => context.first().is_some_and(|c| c.starts_with("router ")),
        ["profile" | "peer", ..] => context.first().is_some_and(|c| c == "bfd"),
        _ => false,
    }
}
