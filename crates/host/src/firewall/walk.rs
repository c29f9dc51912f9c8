//! Follows a class of packets through another program's table, in the JSON form of nft.
//!
//! Invariant: a condition that is not understood may or may not match, and both cases are followed.

use std::collections::BTreeMap;

use model::Family;
use serde_json::{Value, json};

use super::flow::Flow;
use super::iptables::Saved;
use super::json::{is_neutral, items, objects, text};
use super::translate;
use crate::nft::command::protocol;

/// The kernel's limit of nested jumps.
const DEPTH: u8 = 16;

/// A table of nftables or iptables.
#[derive(Debug, Default)]
pub(super) struct Table {
    pub(super) family: String,
    pub(super) name: String,
    /// The source of `listing`, if the table was read with iptables.
    pub(super) saved: Option<Saved>,
    /// Null if the rules are unknown. Some versions of nft print invalid JSON for iptables extensions.
    pub(super) listing: Value,
    /// Why the command that lists the table failed.
    pub(super) error: Option<String>,
    /// The declarations of the base chains.
    pub(super) hooks: Vec<Value>,
    /// The rules of each chain.
    chains: BTreeMap<String, Vec<Value>>,
}

/// What a chain or statement can do with the packets, other than dropping them.
#[derive(Debug, Clone, Default)]
pub(super) struct Outcome {
    pub(super) may_accept: bool,
    may_return: bool,
    pub(super) may_continue: bool,
    /// The last rule that drops some.
    pub(super) dropped_by: Option<String>,
}

/// Replaces a rule that ends in an anonymous verdict map with one rule for each element.
fn expand(rule: &Value) -> Option<Vec<Value>> {
    let (last, conditions) = items(rule, "expr").split_last()?;
    let (key, elements) = (last.pointer("/vmap/key")?, last.pointer("/vmap/data/set")?);
    let one = |element: &Value| {
        let is_key = json!({"match": {"op": "==", "left": key, "right": element.get(0)?}});
        let statements = [conditions, &[is_key, element.get(1)?.clone()]].concat();
        Some(json!({"chain": rule.get("chain"), "handle": rule.get("handle"), "expr": statements}))
    };
    elements.as_array()?.iter().map(one).collect()
}

impl Table {
    pub(super) fn new((family, name): (&str, &str), hooks: Vec<Value>, listing: Value) -> Self {
        let mut chains: BTreeMap<String, Vec<Value>> = BTreeMap::new();
        for rule in objects(&listing, "rule") {
            chains
                .entry(text(rule, "chain").to_owned())
                .or_default()
                .extend(expand(rule).unwrap_or_else(|| vec![rule.clone()]));
        }
        Self {
            family: family.to_owned(),
            name: name.to_owned(),
            listing,
            hooks,
            chains,
            ..Self::default()
        }
    }

    pub(super) fn of_iptables(name: &str, saved: Saved) -> Self {
        let listing = translate::listing(&saved.text, saved.family);
        let hooks = objects(&listing, "chain").cloned().collect();
        let mut table = Self::new((protocol(saved.family), name), hooks, listing);
        if saved.error.is_some() {
            table.listing = Value::Null;
        }
        table.saved = Some(saved);
        table
    }

    /// The table's name in messages.
    pub(super) fn label(&self) -> String {
        let owner = self.saved.as_ref().map(|saved| saved.command);
        format!("{} {}", owner.unwrap_or(&self.family), self.name)
    }

    /// The table's name with the reason, if the command that lists it failed.
    pub(super) fn failure(&self) -> Option<String> {
        let (owner, error) = match &self.saved {
            Some(saved) => (format!("{} table", saved.command), &saved.error),
            None => (format!("nftables table {}", self.family), &self.error),
        };
        Some(format!("{owner} {:?}: {}", self.name, error.as_ref()?))
    }

    /// Whether the rules are known, and the table is not dormant.
    fn is_active(&self) -> bool {
        let mut flags = objects(&self.listing, "table").filter_map(|head| head.get("flags"));
        !self.listing.is_null() && !flags.any(|flags| flags.to_string().contains("dormant"))
    }

    /// Whether an accept rule names these devices by a wildcard.
    pub(super) fn accepts_devices(&self, prefix: &str) -> bool {
        let mut rules = self.chains.values().flatten().map(Value::to_string);
        rules.any(|rule| {
            let mut patterns = rule.split('"').filter_map(|word| word.strip_suffix('*'));
            rule.contains("{\"accept\":") && patterns.any(|start| prefix.starts_with(start))
        })
    }

    /// Each base chain at the hook, with its outcome before its policy applies.
    pub(super) fn walk(&self, flow: &Flow) -> Vec<(&Value, Outcome)> {
        let applies =
            self.is_active() && ["inet", protocol(flow.family)].contains(&self.family.as_str());
        let mut walk = Walk {
            table: self,
            flow,
            known: BTreeMap::new(),
        };
        let chains = self
            .hooks
            .iter()
            .filter(|chain| applies && text(chain, "hook") == flow.hook());
        chains
            .map(|chain| (chain, walk.chain(text(chain, "name"), DEPTH)))
            .collect()
    }
}

struct Walk<'a> {
    table: &'a Table,
    flow: &'a Flow,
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
                match self.flow.matches(condition) {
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
        let other_family = match self.flow.family {
            Family::V4 => "icmpv6",
            Family::V6 => "icmp",
        };
        match (kind.as_str(), text(body, "name")) {
            ("reject", _) if text(body, "type") == other_family => return None,
            ("drop" | "reject", _) | ("xt", "REJECT") => {
                let chain = text(rule, "chain");
                let position = match rule.get("handle") {
                    Some(handle) => format!("handle {handle}"),
                    None => format!("rule {}", rule.get("number")?),
                };
                outcome.dropped_by = Some(format!("{} {chain} {position}", self.table.label()));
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
