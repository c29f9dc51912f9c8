//! Released items that have a successor. No product code calls them.

use std::collections::BTreeSet;
use std::net::IpAddr;

use model::egress::Hosted;

use crate::hosting::build;

/// The chains without balanced addresses.
#[must_use]
#[deprecated(note = "use `table`")]
pub fn chains(hosted: &[Hosted]) -> [(&'static str, &'static str, Vec<String>); 7] {
    build(hosted, &BTreeSet::new(), |_, _, elements| elements)
}

/// The chains with anonymous maps, on which nft 1.0 crashes if a newer nft has written them.
#[must_use]
#[deprecated(note = "use `table`")]
pub fn chains_with(
    hosted: &[Hosted],
    balanced: &BTreeSet<IpAddr>,
) -> [(&'static str, &'static str, Vec<String>); 7] {
    build(hosted, balanced, |_, _, elements| elements)
}
