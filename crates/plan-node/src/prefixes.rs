//! Excludes addresses from OVN matches without `!=`.
//!
//! OVN expands `!=` into masks of single bits. Open vSwitch then cannot wildcard unrelated addresses, and each one causes upcalls.

use model::address::Prefix;
pub(crate) use model::prefixes::subtract as complement;

/// Matches if `field` (`src` or `dst`) is in one of `ranges`, which are of one family, and in none of `holes`.
pub(crate) fn except(field: &str, ranges: &[Prefix], holes: &[Prefix]) -> String {
    let rest = Vec::from_iter(ranges.iter().flat_map(|range| complement(*range, holes)));
    rest.first().map_or("0".to_owned(), |first| {
        let all = Vec::from_iter(rest.iter().map(Prefix::to_string)).join(", ");
        format!("{}.{field} == {{{all}}}", first.family().ovn_protocol())
    })
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    #[test]
    fn an_empty_rest_matches_nothing() {
        let all = ["10.0.0.0/24".parse().unwrap()];
        assert_eq!(super::except("dst", &all, &all), "0");
    }

    #[test]
    fn only_the_acls_of_adopt_mode_negate_an_address() {
        let search = r"grep -rlE '(ip[46]|\{ip\})\.(src|dst|\{\w+\}) !=' ../plan-*/src ../agent-*/src | sort";
        let found = Command::new("sh").args(["-c", search]).output().unwrap();
        // A new match for these ACLs would interrupt steering during an upgrade.
        let kept = "../plan-node/src/adopt/direct/guard.rs\n../plan-node/src/adopt/north.rs\n";
        assert_eq!(String::from_utf8_lossy(&found.stdout), kept);
    }
}
