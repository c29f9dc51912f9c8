//! Corrects the output of `ovs-ofctl diff-flows`.

use std::collections::BTreeSet;

/// Open vSwitch 3.1 reports an unchanged flow with `nw_frag=yes` as both removed and added.
pub(crate) fn without_equal_pairs(output: &str) -> String {
    let [removed, added] = ['-', '+']
        .map(|sign| BTreeSet::from_iter(output.lines().filter_map(|line| line.strip_prefix(sign))));
    let equal = &removed & &added;
    let changed = output.lines().filter(|line| {
        line.strip_prefix(['-', '+'])
            .is_none_or(|flow| !equal.contains(flow))
    });
    changed.flat_map(|line| [line, "\n"]).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_real_differences_remain() {
        let changed = "-arp actions=drop\n+arp actions=LOCAL\n";
        let output =
            format!("-ip,nw_frag=yes actions=drop\n{changed}+ip,nw_frag=yes actions=drop\n");
        assert_eq!(super::without_equal_pairs(&output), changed);
    }
}
