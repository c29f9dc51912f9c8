//! Reads the entries that raw configuration adds to a neighbor's generated outbound prefix-lists.

use model::Prefix;

/// A border node's range, or all addresses in a Layer 2 subnet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Allowed<'a> {
    /// The start of the names of the neighbor's filters.
    pub(crate) stem: &'a str,
    pub(crate) prefix: Prefix,
    pub(crate) is_per_address: bool,
}

pub(crate) fn allowed(text: &str) -> impl Iterator<Item = Allowed<'_>> {
    text.lines().filter_map(|line| {
        let words = Vec::from_iter(line.split_whitespace());
        let [
            _,
            "prefix-list",
            list,
            "seq",
            _,
            "permit",
            prefix,
            ref bound @ ..,
        ] = *words
        else {
            return None;
        };
        let prefix: Prefix = prefix.parse().ok()?;
        let is_per_address = bound == ["ge", &prefix.family().host_len().to_string()];
        (is_per_address || bound.is_empty()).then_some(Allowed {
            stem: list.rsplit_once("-allowed-ipv")?.0,
            prefix,
            is_per_address,
        })
    })
}
