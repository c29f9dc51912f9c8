//! Follows a class of packets through another program's table, in the JSON form of nft.
//!
//! Invariant: a condition that is not understood may or may not match, and both cases are followed.

use std::collections::BTreeMap;

use model::{Family, Prefix};
use serde_json::{Value, json};

use super::{NO_TABLE, NftError, protocol, run};

/// The kernel's limit of nested jumps.
const DEPTH: u8 = 16;

/// Evaluates a condition. `None` means that it may match some of the packets.
type Matcher<'a> = &'a dyn Fn(&Value) -> Option<bool>;

#[derive(Debug)]
pub(crate) struct Table {
    pub(crate) family: String,
    pub(crate) name: String,
    /// The declarations of the base chains.
    hooks: Vec<Value>,
    /// The rules of each chain.
    chains: BTreeMap<String, Vec<Value>>,
}

/// What a chain or statement can do with the packets, other than dropping them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Outcome {
    pub(crate) may_accept: bool,
    may_return: bool,
    pub(crate) may_continue: bool,
    /// The last rule that drops some.
    pub(crate) dropped_by: Option<String>,
}

/// Some versions of nft print invalid JSON for iptables extensions. Such a table counts as empty.
pub(crate) async fn list(arguments: &[&str]) -> Result<Value, NftError> {
    Ok(serde_json::from_str(&run(arguments, None).await?).unwrap_or_default())
}

/// Lists a table or chain without its sets' elements. It is `None` if the object has been deleted.
///
/// Other programs can choose any name, so the request is JSON and not nft's own syntax.
pub(crate) async fn request(object: &Value) -> Result<Option<String>, NftError> {
    let request = json!({"nftables": [{"list": object}]}).to_string();
    match run(&["--json", "--terse", &request], None).await {
        Err(NftError::Failed(message)) if message.contains(NO_TABLE) => Ok(None),
        listing => listing.map(Some),
    }
}

/// Another program's table. A deleted one counts as empty, and so does invalid JSON, as in [`list`].
pub(crate) async fn list_table(family: &str, name: &str) -> Result<Value, NftError> {
    let listing = request(&json!({"table": {"family": family, "name": name}})).await?;
    Ok(serde_json::from_str(&listing.unwrap_or_default()).unwrap_or_default())
}

fn items<'a>(value: &'a Value, key: &str) -> &'a [Value] {
    value
        .get(key)
        .and_then(Value::as_array)
        .map(Vec::as_slice)
        .unwrap_or_default()
}

pub(crate) fn text<'a>(value: &'a Value, key: &str) -> &'a str {
    value.get(key).and_then(Value::as_str).unwrap_or_default()
}

pub(crate) fn objects<'a>(
    listing: &'a Value,
    kind: &'static str,
) -> impl Iterator<Item = &'a Value> {
    items(listing, "nftables")
        .iter()
        .filter_map(move |object| object.get(kind))
}

/// Counters and iptables comments match every packet.
pub(super) fn is_neutral(statement: &Value) -> bool {
    statement.get("counter").is_some()
        || statement.get("xt") == Some(&json!({"type": "match", "name": "comment"}))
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
    pub(crate) fn decode(listing: &Value) -> Option<Self> {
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
                .extend(expand(rule).unwrap_or_else(|| vec![rule.clone()]));
        }
        Some(Self {
            family: text(head, "family").to_owned(),
            name: text(head, "name").to_owned(),
            hooks: objects(listing, "chain")
                .filter(|chain| chain.get("hook").is_some())
                .cloned()
                .collect(),
            chains,
        })
    }

    /// Whether an accept rule names these devices by a wildcard.
    pub(crate) fn accepts_devices(&self, prefix: &str) -> bool {
        let mut rules = self.chains.values().flatten().map(Value::to_string);
        rules.any(|rule| {
            let mut patterns = rule.split('"').filter_map(|word| word.strip_suffix('*'));
            rule.contains("{\"accept\":") && patterns.any(|start| prefix.starts_with(start))
        })
    }

    /// Each base chain at the hook, with its outcome before its policy applies.
    pub(crate) fn walk(
        &self,
        hook: &str,
        family: Family,
        matches: Matcher<'_>,
    ) -> Vec<(&Value, Outcome)> {
        let applies = ["inet", protocol(family)].contains(&self.family.as_str());
        let mut walk = Walk {
            table: self,
            family,
            matches,
            known: BTreeMap::new(),
        };
        let chains = self
            .hooks
            .iter()
            .filter(|chain| applies && text(chain, "hook") == hook);
        chains
            .map(|chain| (chain, walk.chain(text(chain, "name"), DEPTH)))
            .collect()
    }
}

struct Walk<'a> {
    table: &'a Table,
    family: Family,
    matches: Matcher<'a>,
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
                match (self.matches)(condition) {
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
        let other_family = match self.family {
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

pub(crate) fn prefix(value: &Value) -> Option<Prefix> {
    match value.get("prefix") {
        Some(range) => format!("{}/{}", text(range, "addr"), range.get("len")?)
            .parse()
            .ok(),
        None => value.as_str()?.parse().ok().map(Prefix::host),
    }
}
