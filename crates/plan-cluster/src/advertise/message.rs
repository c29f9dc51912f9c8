//! Size limits of the messages of a RouteAdvertisements.
//! In: entries of the form "object: problem; remedy". Out: text that fits a condition or an event.
//! Invariant: neither a long value nor many nodes with one problem push a remedy out. Not here: what the entries say.

use std::collections::BTreeSet;

use model::text::abridged;

/// Most bytes of one entry, which is also the message of an event.
const ENTRY: usize = 1000;
/// Most bytes of a list of entries, well within what the API server takes in a condition (32768).
const MESSAGE: usize = 8000;
const SEPARATOR: &str = "; ";

/// An entry within its limit.
pub(super) fn cut(text: &str) -> String {
    abridged(text, ENTRY)
}

/// The entries in their order. If not all fit, the first entry with each ending is preferred to those that repeat an ending.
pub(super) fn shortened(list: &[String]) -> String {
    let mut endings = BTreeSet::new();
    let (first, repeated): (Vec<_>, Vec<_>) = list
        .iter()
        .enumerate()
        .partition(|(_, entry)| endings.insert(ending(entry)));
    let mut size = 0;
    let fitting = first.into_iter().chain(repeated).take_while(|(_, entry)| {
        size += entry.len() + SEPARATOR.len();
        size <= MESSAGE
    });
    let mut shown: Vec<(usize, &String)> = fitting.collect();
    shown.sort_unstable();
    let shown: Vec<&str> = shown.iter().map(|(_, entry)| entry.as_str()).collect();
    let text = shown.join(SEPARATOR);
    match list.len() - shown.len() {
        0 => text,
        more => format!("{text}; and {more} more"),
    }
}

/// The remedy of an entry, or its problem if it has none.
fn ending(entry: &str) -> &str {
    let remedy = entry.rsplit_once(SEPARATOR);
    let parts = remedy.or_else(|| entry.split_once(": "));
    parts.map_or(entry, |(_, end)| end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_nodes_with_one_problem_do_not_hide_another_remedy() {
        let of_node = |n| format!("node n{n}: subnet 10.{n}.0.0/24 is unreachable; add a neighbor");
        let mut list: Vec<String> = (0..1000).map(of_node).collect();
        list.push("network blue: its VRF has another name; rename the router".to_owned());
        let text = shortened(&list);
        assert!(text.len() < MESSAGE + 20);
        assert!(text.starts_with("node n0: "), "{text}");
        assert!(text.contains("; rename the router; and "), "{text}");
        assert_eq!(shortened(&list[..2]), list[..2].join("; "));
    }
}
