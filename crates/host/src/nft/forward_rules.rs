//! Finds another program's forward rule that drops all of a subnet's external traffic.
//!
//! Invariant: a rule is named only if no such packet can pass. A condition that is not understood may or may not match.
//! Not here: chain policies (`forwarding`), iptables-legacy.

mod condition;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use model::{Family, Prefix};
use serde_json::Value;

use self::condition::Packet;
use super::forwarding::is_neutral;
use super::{NftError, protocol, run};

/// The kernel's limit of nested jumps.
const DEPTH: u8 = 16;

/// The tables that have a chain at the forward hook.
#[derive(Debug, Default)]
pub struct ForwardRules(Vec<Table>);

#[derive(Debug)]
struct Table {
    family: String,
    name: String,
    /// The base chains at the forward hook.
    hooks: Vec<String>,
    /// The rules of each chain.
    chains: BTreeMap<String, Vec<Value>>,
}

/// What a chain or statement can do with the packets, other than dropping them.
#[derive(Debug, Clone, Default)]
struct Outcome {
    may_accept: bool,
    may_return: bool,
    may_continue: bool,
    /// The last rule that drops some.
    dropped_by: Option<String>,
}

impl ForwardRules {
    /// Reads them, without the elements of named sets.
    ///
    /// # Errors
    /// If nft cannot be run or fails.
    pub async fn read() -> Result<Self, NftError> {
        let chains = list(&["--json", "list", "chains"]).await?;
        let names = BTreeSet::from_iter(
            hooks(&chains).map(|chain| (text(chain, "family"), text(chain, "table"))),
        );
        let mut tables = Vec::new();
        for (family, name) in names {
            if !name.starts_with("noverlay") && name != "ovn-kubernetes" {
                let listing = list(&["--json", "--terse", "list", "table", family, name]).await?;
                tables.extend(Table::decode(&listing));
            }
        }
        Ok(Self(tables))
    }

    /// Names the rule that drops every new connection from `subnet` on `device`, or every reply.
    /// `uplink` is the link by which they leave, if it is known.
    #[must_use]
    pub fn dropping(&self, subnet: Prefix, device: &str, uplink: Option<&str>) -> Option<String> {
        let families = ["inet", protocol(subnet.family())];
        let mut tables = self
            .0
            .iter()
            .filter(|table| families.contains(&table.family.as_str()));
        tables.find_map(|table| {
            [false, true].into_iter().find_map(|is_reply| {
                let packet = Packet {
                    subnet,
                    device,
                    uplink,
                    is_reply,
                };
                let mut walk = Walk {
                    table,
                    packet,
                    known: BTreeMap::new(),
                };
                let outcomes = table.hooks.iter().map(|chain| walk.chain(chain, DEPTH));
                outcomes
                    .filter(|end| !end.may_accept && !end.may_continue)
                    .find_map(|end| end.dropped_by)
            })
        })
    }
}

/// Some versions of nft print invalid JSON for iptables extensions. Such a table counts as empty.
async fn list(arguments: &[&str]) -> Result<Value, NftError> {
    Ok(serde_json::from_str(&run(arguments, None).await?).unwrap_or_default())
}

fn items<'a>(value: &'a Value, key: &str) -> &'a [Value] {
    value
        .get(key)
        .and_then(Value::as_array)
        .map(Vec::as_slice)
        .unwrap_or_default()
}

fn text<'a>(value: &'a Value, key: &str) -> &'a str {
    value.get(key).and_then(Value::as_str).unwrap_or_default()
}

fn objects<'a>(listing: &'a Value, kind: &'static str) -> impl Iterator<Item = &'a Value> {
    items(listing, "nftables")
        .iter()
        .filter_map(move |object| object.get(kind))
}

fn hooks(listing: &Value) -> impl Iterator<Item = &Value> {
    objects(listing, "chain").filter(|chain| text(chain, "hook") == "forward")
}

impl Table {
    fn decode(listing: &Value) -> Option<Self> {
        let head = objects(listing, "table").next()?;
        if head
            .get("flags")
            .is_some_and(|flags| flags.to_string().contains("dormant"))
        {
            return None;
        }
        let mut chains: BTreeMap<String, Vec<Value>> = BTreeMap::new();
        for rule in objects(listing, "rule") {
            chains
                .entry(text(rule, "chain").to_owned())
                .or_default()
                .push(rule.clone());
        }
        Some(Self {
            family: text(head, "family").to_owned(),
            name: text(head, "name").to_owned(),
            hooks: hooks(listing)
                .map(|chain| text(chain, "name").to_owned())
                .collect(),
            chains,
        })
    }
}

struct Walk<'a> {
    table: &'a Table,
    packet: Packet<'a>,
    /// Each chain is evaluated once, however many rules lead to it.
    known: BTreeMap<String, Outcome>,
}

impl Walk<'_> {
    /// The outcome of a jump to the chain.
    fn chain(&mut self, name: &str, depth: u8) -> Outcome {
        if let Some(known) = self.known.get(name) {
            return known.clone();
        }
        let (table, mut all, mut reaches_end) = (self.table, Outcome::default(), true);
        for rule in table.chains.get(name).into_iter().flatten() {
            let Some(one) = self.rule(rule, depth) else {
                continue;
            };
            all.may_accept |= one.may_accept;
            all.may_continue |= one.may_return;
            all.dropped_by = one.dropped_by.or(all.dropped_by.take());
            if !one.may_continue {
                reaches_end = false;
                break;
            }
        }
        all.may_continue |= reaches_end;
        self.known.insert(name.to_owned(), all.clone());
        all
    }

    /// `None` if the rule does not affect the packets.
    fn rule(&mut self, rule: &Value, depth: u8) -> Option<Outcome> {
        let mut is_certain = true;
        for statement in items(rule, "expr") {
            if let Some(condition) = statement.get("match") {
                match self.packet.matches(condition) {
                    Some(true) => {}
                    Some(false) => return None,
                    None => is_certain = false,
                }
            } else if let Some(mut outcome) = self.verdict(rule, statement, depth) {
                outcome.may_continue |= !is_certain;
                return Some(outcome);
            } else {
                is_certain &= is_neutral(statement) || statement.get("log").is_some();
            }
        }
        None
    }

    /// `None` if the statement is not a verdict.
    fn verdict(&mut self, rule: &Value, statement: &Value, depth: u8) -> Option<Outcome> {
        let (kind, body) = statement.as_object()?.iter().next()?;
        let mut outcome = Outcome::default();
        // nft omits the condition on the family if the type of the ICMP error implies it.
        let other_family = match self.packet.subnet.family() {
            Family::V4 => "icmpv6",
            Family::V6 => "icmp",
        };
        match (kind.as_str(), text(body, "name")) {
            ("reject", _) if text(body, "type") == other_family => return None,
            ("drop" | "reject", _) | ("xt", "REJECT") => {
                let Table { family, name, .. } = self.table;
                let (chain, handle) = (text(rule, "chain"), rule.get("handle")?);
                outcome.dropped_by = Some(format!("{family} {name} {chain} handle {handle}"));
            }
            ("jump" | "goto", _) if depth > 0 => {
                outcome = self.chain(text(body, "target"), depth - 1);
                if kind == "goto" {
                    outcome.may_return = std::mem::take(&mut outcome.may_continue);
                }
            }
            ("return", _) => outcome.may_return = true,
            ("accept" | "jump" | "goto" | "vmap" | "queue", _) | ("xt", "NFQUEUE") => {
                outcome.may_accept = true
            }
            _ => return None,
        }
        Some(outcome)
    }
}
