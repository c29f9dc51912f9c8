//! Sequence numbers of prefix-list entries from one frr.conf to the next.
//! In: the text that is wanted, and the one that FRR runs. Out: the wanted one, in which entries that stay have the numbers they had.
//! Invariant: every list matches what it matches in the wanted text.
//! Not here: route-maps, whose numbers raw text refers to.
//!
//! After the first of the two passes of FRR's reload tool (8.4) entries that get another number are missing, up to the whole list. Where
//! the second comes later than bgpd's `route-map delay-timer` (5 s), routes are withdrawn that both texts permit.

use std::collections::{BTreeMap, BTreeSet};

use crate::compare::list_rule;

/// `ip` or `ipv6`, and the name.
type ListKey<'a> = (&'a str, &'a str);

struct Entry {
    /// From 0.
    line: usize,
    number: u32,
    permits: bool,
    /// As FRR shows it.
    rule: String,
}

/// `wanted` with the numbers that `running` has for the same entries; a new entry whose number is taken gets the lowest free one.
/// Only lists whose order means nothing are changed: all entries permit, or all deny, and each has a number and a rule of its own.
#[must_use]
pub fn keep_sequence_numbers(wanted: &str, running: &str) -> String {
    let before = unordered_lists(running);
    let mut changed = BTreeMap::new();
    for (key, entries) in unordered_lists(wanted) {
        let had = before.get(&key).into_iter().flatten();
        let had = had.filter(|had| entries.first().is_some_and(|e| e.permits == had.permits));
        let mut numbers: BTreeMap<&str, u32> = had.map(|e| (e.rule.as_str(), e.number)).collect();
        // Also by entries that go: the tool adds first, and then deletes by number.
        let mut taken: BTreeSet<u32> = numbers.values().copied().collect();
        let mut candidates = 1..=u32::MAX;
        for entry in &entries {
            let number = *numbers.entry(&entry.rule).or_insert_with(|| {
                let mut free = std::iter::once(entry.number).chain(&mut candidates);
                free.find(|number| taken.insert(*number))
                    .unwrap_or(entry.number)
            });
            if number != entry.number {
                changed.insert(entry.line, number.to_string());
            }
        }
    }
    let mut out = String::with_capacity(wanted.len());
    for (index, line) in wanted.split_inclusive('\n').enumerate() {
        if let Some(number) = changed.get(&index) {
            let mut words: Vec<&str> = line.split_whitespace().collect();
            words.splice(4..5, [number.as_str()]);
            out.push_str(&words.join(" "));
            out.push('\n');
        } else {
            out.push_str(line);
        }
    }
    out
}

fn unordered_lists(text: &str) -> BTreeMap<ListKey<'_>, Vec<Entry>> {
    let mut lists: BTreeMap<ListKey<'_>, Vec<Option<Entry>>> = BTreeMap::new();
    for (line, text) in text.lines().enumerate() {
        let words: Vec<&str> = text.split_whitespace().collect();
        // Raw text may shorten words, as vtysh allows, and delete entries by their numbers.
        if let ["no", ip, word, name, ..] | [ip, word, name, ..] = *words.as_slice()
            && "ipv6".starts_with(ip)
            && "prefix-list".starts_with(word)
            && !matches!(*words.as_slice(), [_, "prefix-list", _, "description", ..])
        {
            let key = (if ip == "ip" { ip } else { "ipv6" }, name);
            lists.entry(key).or_default().push(entry(line, &words));
        }
    }
    let unordered = |(key, entries): (_, Vec<_>)| {
        let entries: Vec<Entry> = entries.into_iter().collect::<Option<_>>()?;
        let permits = entries.first()?.permits;
        // Several objects may bring the same line.
        let distinct: BTreeSet<_> = entries
            .iter()
            .map(|e| (e.permits, e.number, &e.rule))
            .collect();
        let (mut numbers, mut rules) = (BTreeSet::new(), BTreeSet::new());
        for (action, number, rule) in distinct {
            if action != permits || !numbers.insert(number) || !rules.insert(rule) {
                return None;
            }
        }
        Some((key, entries))
    };
    lists.into_iter().filter_map(unordered).collect()
}

fn entry(line: usize, words: &[&str]) -> Option<Entry> {
    let [
        _,
        "prefix-list",
        _,
        "seq",
        number,
        action @ ("permit" | "deny"),
        ..,
    ] = *words
    else {
        return None;
    };
    Some(Entry {
        line,
        number: number.parse().ok()?,
        permits: action == "permit",
        rule: list_rule(words.get(5..)?),
    })
}

#[cfg(test)]
mod tests {
    use super::keep_sequence_numbers;

    /// Entries as number and first byte of the prefix.
    fn list(entries: &[(u32, u8)]) -> String {
        let line =
            |(seq, net): &(u32, u8)| format!("ip prefix-list x seq {seq} permit {net}.0.0.0/8\n");
        entries.iter().map(line).collect()
    }

    #[test]
    fn entries_that_stay_keep_their_numbers_and_new_ones_get_free_ones() {
        let running = list(&[(1, 20), (2, 30), (3, 40)]);
        let wanted = list(&[(1, 10), (2, 11), (3, 20), (4, 40), (9, 50)]);
        let kept = keep_sequence_numbers(&wanted, &running);
        assert_eq!(kept, list(&[(4, 10), (5, 11), (1, 20), (3, 40), (9, 50)]));
        assert_eq!(keep_sequence_numbers(&wanted, &kept), kept);
        assert_eq!(keep_sequence_numbers(&wanted, ""), wanted);
    }

    #[test]
    fn repeated_lines_and_a_description_change_nothing_of_that() {
        let text = |entries| list(entries).repeat(2) + "ip prefix-list x description pods\n";
        let kept = keep_sequence_numbers(&text(&[(5, 10), (10, 20)]), &text(&[(5, 20)]));
        assert_eq!(kept, text(&[(1, 10), (5, 20)]));
    }

    #[test]
    fn families_are_lists_of_their_own_and_entries_are_found_as_frr_shows_them() {
        let running = "ipv6 prefix-list x seq 7 permit fd00::/48 ge 64 le 64\n";
        let wanted = "ip prefix-list x seq 7 deny any\nipv6 prefix-list x seq 2 permit fd00::/48 le 64 ge 64\n";
        assert_eq!(
            keep_sequence_numbers(wanted, running),
            wanted.replace("seq 2", "seq 7")
        );
    }

    #[test]
    fn a_list_whose_numbers_may_mean_something_is_as_written() {
        for raw in [
            "ip prefix-list x seq 2 deny any",
            "ip pref x seq 2 deny any",
            "ip prefix-list x permit any",
            "ip prefix-list x seq 1 permit any",
            "ip prefix-list x seq 2 permit 10.0.0.0/8",
            "no ip prefix-list x seq 1",
        ] {
            let wanted = list(&[(1, 10)]) + raw;
            assert_eq!(keep_sequence_numbers(&wanted, &list(&[(3, 10)])), wanted);
        }
    }
}
