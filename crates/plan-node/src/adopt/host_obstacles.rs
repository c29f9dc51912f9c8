//! The messages for third-party rules that keep a network from starting.

use std::collections::BTreeSet;

use model::Prefix;
use model::steering::TABLE;

/// Why noverlay's ip rules and routes cannot be written, if third-party rules use `preferences` or third-party routes use its table.
#[must_use]
pub fn rules_in_use(preferences: &BTreeSet<u32>, is_table_taken: bool) -> Option<String> {
    if is_table_taken {
        return Some(format!(
            "routing table {TABLE} contains routes with a protocol other than {}; find out what uses the table and remove them",
            model::steering::PROTOCOL
        ));
    }
    let taken: Vec<String> = preferences.iter().map(ToString::to_string).collect();
    (!taken.is_empty()).then(|| {
        format!(
            "third-party ip rules use preference {}; move them out of the range 2898 to 2901",
            taken.join(", ")
        )
    })
}

/// What a third-party chain drops of a network with the subnets `own`. `lacking` lists the subnets that the chain does not accept.
#[must_use]
pub fn drops_forwarded(chain: &str, lacking: &[Prefix], own: &[Prefix]) -> Option<String> {
    let of_it = lacking.iter().filter(|subnet| own.contains(subnet));
    let of_it: Vec<String> = of_it.map(ToString::to_string).collect();
    (!of_it.is_empty()).then(|| {
        format!(
            "firewall chain {chain} drops forwarded traffic; add rules that accept all traffic to and from {}",
            of_it.join(", ")
        )
    })
}
