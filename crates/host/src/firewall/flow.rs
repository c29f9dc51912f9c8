//! A class of packets, and whether a rule's condition matches all, none or possibly some of them.

use model::{Family, Prefix};
use serde_json::Value;

use super::json::{prefix, text};
use crate::nft::command::protocol;

/// The first packets of some connections. Each list has the possible values, and is empty if they are unknown.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Flow {
    /// The address family.
    pub family: Family,
    /// The source addresses.
    pub sources: Vec<Prefix>,
    /// The destination addresses.
    pub destinations: Vec<Prefix>,
    /// The input interfaces.
    pub inputs: Vec<String>,
    /// The output interfaces.
    pub outputs: Vec<String>,
    /// The protocol and port on the host. Without them, the host forwards TCP to any port.
    pub port: Option<(&'static str, u16)>,
    /// Whether the host has translated the destination.
    pub is_translated: bool,
    /// If set, the flow is all TCP and UDP packets in this conntrack state.
    pub(super) state: Option<&'static str>,
}

/// The result that all values have in common.
fn unanimous<T>(values: &[T], test: impl Fn(&T) -> Option<bool>) -> Option<bool> {
    let first = test(values.first()?);
    first.filter(|_| values.iter().all(|value| test(value) == first))
}

fn is_in(own: &[Prefix], value: &Value) -> Option<bool> {
    let range = prefix(value)?;
    unanimous(own, |own| {
        let is_inside = range.contains(own);
        (is_inside || !range.overlaps(own)).then_some(is_inside)
    })
}

fn is_named(links: &[String], name: &str) -> Option<bool> {
    let start = name.strip_suffix('*');
    unanimous(links, |link| {
        Some(start.map_or(link == name, |start| link.starts_with(start)))
    })
}

impl Flow {
    /// Forwarded packets between two sets of addresses and interfaces. Addresses of the other family are ignored.
    #[must_use]
    pub fn new(family: Family, from: (&[Prefix], &[String]), to: (&[Prefix], &[String])) -> Self {
        let own = |all: &[Prefix]| {
            all.iter()
                .copied()
                .filter(|one| one.family() == family)
                .collect()
        };
        Self {
            family,
            sources: own(from.0),
            destinations: own(to.0),
            inputs: from.1.to_vec(),
            outputs: to.1.to_vec(),
            port: None,
            is_translated: false,
            state: None,
        }
    }

    pub(super) fn hook(&self) -> &'static str {
        self.port.map_or("forward", |_| "input")
    }

    fn transport(&self) -> &'static str {
        self.port.map_or("tcp", |(transport, _)| transport)
    }

    pub(super) fn matches(&self, condition: &Value) -> Option<bool> {
        let (kind, left) = condition.get("left")?.as_object()?.iter().next()?;
        let key = match (kind.as_str(), text(left, "protocol")) {
            ("meta" | "ct", _) => text(left, "key"),
            ("payload", "tcp" | "udp" | "sctp") if self.state.is_some() => return None,
            ("payload", own) if [protocol(self.family), self.transport(), "th"].contains(&own) => {
                text(left, "field")
            }
            ("payload", "ip" | "ip6" | "icmp" | "icmpv6" | "tcp" | "udp" | "sctp") => {
                return Some(false);
            }
            _ => return None,
        };
        let is_equal = self.equals((kind.as_str(), key), condition.get("right")?)?;
        match text(condition, "op") {
            "==" | "in" => Some(is_equal),
            "!=" => Some(!is_equal),
            _ => None,
        }
    }

    fn equals(&self, field: (&str, &str), value: &Value) -> Option<bool> {
        if let Some(members) = value.get("set").unwrap_or(value).as_array() {
            let all = Vec::from_iter(members.iter().map(|member| self.equals(field, member)));
            let is_member = all.contains(&Some(true));
            return (is_member || !all.contains(&None)).then_some(is_member);
        }
        let word = value.as_str().filter(|word| !word.starts_with('@'));
        match field {
            ("payload", "saddr") => is_in(&self.sources, value),
            ("payload", "daddr") => is_in(&self.destinations, value),
            ("payload", "dport") => {
                let end = |path| value.pointer(path).unwrap_or(value).as_u64();
                Some((end("/range/0")?..=end("/range/1")?).contains(&self.port?.1.into()))
            }
            ("meta", "iif" | "iifname") => is_named(&self.inputs, word?),
            ("meta", "oif" | "oifname") => is_named(&self.outputs, word?),
            ("meta", "nfproto") => Some(word?.ends_with(self.family.version())),
            ("meta", "l4proto") | ("payload", "protocol" | "nexthdr") if self.state.is_some() => {
                word?.contains("icmp").then_some(false)
            }
            ("ct", "state") if self.state.is_some() => Some(word? == self.state?),
            ("ct", "status") if self.state.is_some() => (word? == "dnat").then_some(false),
            // Without /etc/protocols, nft prints numbers.
            ("meta", "l4proto") | ("payload", "protocol" | "nexthdr") => match value.as_u64() {
                Some(number) => {
                    Some([(6, "tcp"), (17, "udp")].contains(&(number, self.transport())))
                }
                None => Some(word? == self.transport()),
            },
            ("ct", "state" | "status") => match word? {
                "dnat" => Some(self.is_translated),
                // Traffic between pods may bypass conntrack.
                "new" | "untracked" if self.port.is_none() && !self.is_translated => None,
                state => Some(state == "new"),
            },
            _ => None,
        }
    }
}
