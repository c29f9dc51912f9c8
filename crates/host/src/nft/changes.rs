//! Builds the nft scripts that bring a table to the wanted ruleset.

use std::net::IpAddr;

use model::Prefix;
use model::address::Family;
use model::nft::{self, AddressSet, CHAINS, Chain, Ruleset, Table};

use super::Held;
use super::command::protocol;

/// Part of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    /// Elements that are missing, and chains; those that hold more than is wanted only where everything is known.
    Comes { complete: bool },
    /// Elements, chains and sets that are not wanted.
    Goes,
}

pub(super) fn deletion(table: &str) -> String {
    // What `confined` lists in its place belongs to nft's process, and goes with it.
    format!("delete table {table}\nadd table {table} {{ flags owner; }}\n")
}

/// The words of nft that make a part of the change; `None` where nothing differs.
pub(super) fn script(held: &Held, wanted: &Ruleset, part: Part) -> Option<String> {
    let table = wanted.table.name();
    if part == Part::Goes && wanted.table == Table::Own && wanted.is_empty() {
        return held.stands.then(|| deletion(table));
    }
    let mut lines = vec![format!("add table {table}")];
    for (name, set) in &wanted.sets {
        set_elements(held, (name, set), part, &mut lines);
    }
    match part {
        Part::Comes { complete } => chains(held, wanted, complete, &mut lines),
        Part::Goes => surplus(held, wanted, &mut lines),
    }
    (lines.len() > 1).then(|| lines.join("\n") + "\n")
}

/// The words of nft that write chains anew without their revoked rules; `None` where none has any.
pub(super) fn revocation(held: &Held, wanted: &Ruleset) -> Option<String> {
    let table = wanted.table.name();
    let mut lines = Vec::new();
    for (name, (_, rules)) in &held.chains {
        // Another network with the same subnet may want the same rule.
        let is_wanted = |rule| {
            wanted
                .chains
                .get(name)
                .is_some_and(|chain| chain.rules.contains(rule))
        };
        let stay = rules
            .iter()
            .filter(|rule| !wanted.revoked.contains(*rule) || is_wanted(rule));
        let stay: Vec<String> = stay
            .map(|rule| format!("add rule {table} {name} {rule}\n"))
            .collect();
        if stay.len() < rules.len() {
            lines.push(format!("flush chain {table} {name}\n"));
            lines.extend(stay);
        }
    }
    (!lines.is_empty()).then(|| lines.concat())
}

/// Elements of a set: those that are missing are added to it, and where it holds more it is written anew.
fn set_elements(
    held: &Held,
    (name, set): (&str, &AddressSet),
    part: Part,
    lines: &mut Vec<String>,
) {
    let table = held.table.name();
    let stands = held.sets.get(name);
    let stretches = stands.and_then(Option::as_ref);
    let of_both = stretches.into_iter().flatten().copied();
    let grown = nft::merged(of_both.chain(set.ranges()).collect());
    let is_there = match part {
        Part::Comes { .. } => stretches == Some(&grown),
        Part::Goes => stretches == Some(&set.ranges()),
    };
    if is_there {
        return;
    }
    // Not by `type`: a newer nft of ours would make the host's older one crash (see `confined`).
    let ip = protocol(set.family);
    lines.push(format!(
        "add set {table} {name} {{ typeof {ip} saddr; flags interval; auto-merge; }}"
    ));
    let wanted = set.ranges();
    let surplus: Option<Vec<(u128, u128)>> = stretches.map(|all| {
        let surplus = all.iter().filter(|stretch| !wanted.contains(stretch));
        surplus.copied().collect()
    });
    let stays = |stretch: &(u128, u128)| stretches.is_some_and(|all| all.contains(stretch));
    match (part, surplus) {
        // What stays is not touched, so that it is never missed.
        (Part::Goes, Some(surplus)) if held.merging.contains(name) && wanted.iter().all(stays) => {
            let gone = surplus.iter().map(|stretch| shown(*stretch, set.family));
            let gone: Vec<String> = gone.collect();
            lines.push(format!(
                "delete element {table} {name} {{ {} }}",
                gone.join(", ")
            ));
            return;
        }
        (Part::Goes, _) => lines.push(format!("flush set {table} {name}")),
        (Part::Comes { .. }, _) => {}
    }
    let covered = |element: &&Prefix| {
        let (first, last) = nft::range(element);
        let mut all = stretches.into_iter().flatten();
        all.any(|(from, to)| *from <= first && last <= *to)
    };
    let missing = set.elements.iter();
    let missing = missing.filter(|element| part == Part::Goes || !covered(element));
    let missing: Vec<String> = missing.map(ToString::to_string).collect();
    if !missing.is_empty() {
        let missing = missing.join(", ");
        lines.push(format!("add element {table} {name} {{ {missing} }}"));
    }
}

/// A stretch in the words of nft.
fn shown((first, last): (u128, u128), family: Family) -> String {
    let ip = |number: u128| match family {
        // Stretches of IPv4 end within 32 bits.
        Family::V4 => IpAddr::from(u32::try_from(number).unwrap_or(u32::MAX).to_be_bytes()),
        Family::V6 => IpAddr::from(number.to_be_bytes()),
    };
    if first == last {
        ip(first).to_string()
    } else {
        format!("{}-{}", ip(first), ip(last))
    }
}

/// Chains that differ: all are declared before any rule, since rules name chains. Where not everything is known, a chain
/// that holds all that is wanted, in its order, may hold more.
fn chains(held: &Held, wanted: &Ruleset, complete: bool, lines: &mut Vec<String>) {
    let table = wanted.table.name();
    let differs = |(name, chain): &(&String, &Chain)| {
        let Some((top, rules)) = held.chains.get(*name) else {
            return true;
        };
        let holds = if complete {
            *rules == chain.rules
        } else {
            holds_in_order(rules, &chain.rules)
        };
        *top != head(chain) || !holds
    };
    let differing: Vec<(&String, &Chain)> = wanted.chains.iter().filter(differs).collect();
    for (name, chain) in &differing {
        let stands = held.chains.get(*name);
        if stands.is_some_and(|(top, _)| *top != head(chain)) {
            lines.push(format!("flush chain {table} {name}"));
            lines.push(format!("delete chain {table} {name}"));
        }
        let head = head(chain);
        if head.is_empty() {
            lines.push(format!("add chain {table} {name}"));
        } else {
            lines.push(format!("add chain {table} {name} {{ {head} }}"));
        }
        lines.push(format!("flush chain {table} {name}"));
    }
    for (name, chain) in &differing {
        let stay = held.chains.get(*name).filter(|_| !complete);
        for rule in &chain.rules {
            lines.push(format!("add rule {table} {name} {rule}"));
        }
        // In a table of our own no rule hangs on one of another network: those of a network that is not known now stay.
        let surplus = stay.into_iter().flat_map(|(_, rules)| rules);
        let is_independent = wanted.table == Table::Own
            || *name == nft::VRF_INPUT
            || name.starts_with(nft::HOST_REPLIES);
        let surplus = surplus.filter(|rule| is_independent && !chain.rules.contains(rule));
        lines.extend(surplus.map(|rule| format!("add rule {table} {name} {rule}")));
    }
}

/// Whether all the wanted rules are there, one behind the other.
fn holds_in_order(held: &[String], wanted: &[String]) -> bool {
    let mut held = held.iter();
    wanted.iter().all(|rule| held.any(|other| other == rule))
}

/// What may be ours and is not wanted.
fn surplus(held: &Held, wanted: &Ruleset, lines: &mut Vec<String>) {
    let table = wanted.table.name();
    // Those that jump before those that are jumped to; in a table of our own none does.
    let rank = |name: &&String| CHAINS.iter().position(|chain| chain == name);
    let is_surplus = |name: &&String| !wanted.chains.contains_key(*name);
    let mut chains: Vec<&String> = held.chains.keys().filter(is_surplus).collect();
    chains.sort_by_key(rank);
    for name in &chains {
        lines.push(format!("flush chain {table} {name}"));
    }
    for name in chains {
        lines.push(format!("delete chain {table} {name}"));
    }
    let sets = held.sets.keys();
    for name in sets.filter(|name| !wanted.sets.contains_key(*name)) {
        lines.push(format!("delete set {table} {name}"));
    }
}

/// The first line of a base chain as nft shows it; nothing for another.
fn head(chain: &Chain) -> String {
    chain.hook.map_or_else(String::new, |hook| {
        let model::nft::Hook {
            kind,
            hook,
            priority,
        } = hook;
        format!("type {kind} hook {hook} priority {priority}; policy accept;")
    })
}
