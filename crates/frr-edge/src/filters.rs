//! Finds the prefix-lists and route-maps of a configuration that bgpd lacks.
//!
//! bgpd, mgmtd, zebra and bfdd each keep a copy of the filters. FRR's reload tool sees only their union, so it never gives bgpd
//! a filter that another daemon has.

use std::collections::BTreeSet;

/// One line of a filter.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Entry<'a> {
    /// For example `ip prefix-list NAME`.
    filter: String,
    /// The prefix-list entry, or the first line of the route-map entry.
    head: &'a str,
    /// A route-map entry's match on a prefix-list, or empty.
    clause: &'a str,
}

/// The filters of `wanted` that are absent from `bgpd`, or lack a line that is in `others`, the other daemons' configurations.
///
/// A line that no daemon shows is not missing: FRR respells some lines, and ignores duplicates.
pub(crate) fn incomplete(wanted: &str, bgpd: &str, others: &str) -> BTreeSet<String> {
    let (present, others) = (entries(bgpd), entries(others));
    let names: BTreeSet<&str> = present.iter().map(|entry| entry.filter.as_str()).collect();
    // Raw configuration can delete a generated filter.
    let deleted: BTreeSet<String> = wanted
        .lines()
        .filter_map(|line| filter_of(line.trim().strip_prefix("no ")?))
        .collect();
    entries(wanted)
        .into_iter()
        .filter(|entry| !present.contains(entry) && !deleted.contains(&entry.filter))
        .filter(|entry| others.contains(entry) || !names.contains(entry.filter.as_str()))
        .map(|entry| entry.filter)
        .collect()
}

fn filter_of(line: &str) -> Option<String> {
    match line.split_whitespace().collect::<Vec<_>>().as_slice() {
        [family @ ("ip" | "ipv6"), "prefix-list", name, ..] => {
            Some(format!("{family} prefix-list {name}"))
        }
        ["route-map", name] | ["route-map", name, "permit" | "deny", _] => {
            Some(format!("route-map {name}"))
        }
        _ => None,
    }
}

fn entries(text: &str) -> BTreeSet<Entry<'_>> {
    let mut entries = BTreeSet::new();
    let mut current = None;
    for line in text.lines().map(str::trim) {
        let clause = match filter_of(line) {
            Some(filter) if line.contains(" permit ") || line.contains(" deny ") => {
                current = Some((filter, line));
                ""
            }
            // Other clauses may be for another daemon, such as zebra's `set src`.
            None if line.starts_with("match ") && line.contains(" address prefix-list ") => line,
            _ => continue,
        };
        if let Some((filter, head)) = current.clone() {
            entries.insert(Entry {
                filter,
                head,
                clause,
            });
        }
    }
    entries
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIST: &str = "ip prefix-list out seq 1 permit 10.1.0.0/24\n";
    const MAP: &str = "route-map out permit 1\n match ip address prefix-list out\n";

    fn missing(wanted: &str, bgpd: &str, others: &str) -> Vec<String> {
        incomplete(wanted, bgpd, others).into_iter().collect()
    }

    #[test]
    fn a_filter_or_a_line_that_bgpd_lacks_is_found() {
        let all = format!("{LIST}{MAP}");
        assert!(missing(&all, &all, &all).is_empty());
        assert_eq!(missing(&all, MAP, LIST), ["ip prefix-list out"]);
        assert_eq!(missing(&all, MAP, ""), ["ip prefix-list out"]);
        assert_eq!(
            missing(MAP, "route-map out permit 1\n", MAP),
            ["route-map out"]
        );
    }

    #[test]
    fn respelled_deleted_stale_and_foreign_lines_are_not_missing() {
        assert!(missing("ip prefix-list out permit 10.1.0.0/24\n", LIST, LIST).is_empty());
        assert!(missing(&format!("{LIST}no ip prefix-list out\n"), "", "").is_empty());
        assert!(missing(MAP, MAP, LIST).is_empty());
        let source = format!("{MAP} set src 10.0.0.1\n");
        assert!(missing(&source, MAP, &source).is_empty());
    }
}
