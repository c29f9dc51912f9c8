//! Parses the sets and chains that `nft list` prints.

use std::net::IpAddr;

use model::Prefix;
use model::nft::{self, Table};

use super::Held;

/// Our sets and chains out of `nft list ruleset`.
pub(super) fn parse(table: Table, listing: &str) -> Held {
    let top = format!("table {} {{", table.name());
    let mut held = Held {
        table,
        stands: listing.lines().any(|line| line == top),
        ..Held::default()
    };
    let mut lines = listing.lines().skip_while(|line| *line != top).skip(1);
    while let Some(line) = lines.next() {
        let words: Vec<&str> = line.split_whitespace().collect();
        match words.as_slice() {
            ["}"] => break,
            [kind, name, "{"] => {
                let body = lines.by_ref().take_while(|line| line.trim() != "}");
                let body: Vec<&str> = body.map(str::trim).collect();
                match *kind {
                    "set" if table.has_set(name) => {
                        if body.contains(&"auto-merge") {
                            held.merging.insert((*name).to_owned());
                        }
                        held.sets.insert((*name).to_owned(), elements(&body));
                    }
                    "chain" if table.has_chain(name) => {
                        held.chains.insert((*name).to_owned(), rules(&body));
                    }
                    _ => {}
                }
            }
            _ => {}
        }
    }
    held
}

fn rules(body: &[&str]) -> (String, Vec<String>) {
    let (mut head, mut rules) = (String::new(), Vec::new());
    for line in body {
        if line.starts_with("type ") {
            (*line).clone_into(&mut head);
        } else if !line.starts_with("comment ") && !line.is_empty() {
            rules.push((*line).to_owned());
        }
    }
    (head, rules)
}

fn elements(body: &[&str]) -> Option<Vec<(u128, u128)>> {
    let text = body.join(" ");
    let Some((_, rest)) = text.split_once("elements = {") else {
        return Some(Vec::new());
    };
    let (list, _) = rest.split_once('}')?;
    let found: Option<Vec<(u128, u128)>> =
        list.split(',').map(|item| element(item.trim())).collect();
    Some(nft::merged(found?))
}

/// An address, a prefix, or first and last address.
fn element(text: &str) -> Option<(u128, u128)> {
    let range = |text: &str| {
        let prefix = text
            .parse::<Prefix>()
            .or_else(|_| text.parse::<IpAddr>().map(Prefix::host));
        Some(nft::range(&prefix.ok()?))
    };
    match text.split_once('-') {
        Some((first, last)) => Some((range(first)?.0, range(last)?.1)),
        None => range(text),
    }
}
