//! Removes the exceptions from an `ipBlock`. OVN would expand a list of negated prefixes into their cross product.

use model::Prefix;

/// The fewest prefixes that cover `block` without `exceptions`, in order.
#[must_use]
pub fn subtract(block: Prefix, exceptions: &[Prefix]) -> Vec<Prefix> {
    let overlapping = exceptions.iter().filter(|e| e.overlaps(&block));
    let overlapping: Vec<Prefix> = overlapping.copied().collect();
    if overlapping.is_empty() {
        return vec![block];
    }
    if overlapping.iter().any(|e| e.contains(&block)) {
        return Vec::new();
    }
    let halves = (0..2).filter_map(|index| block.subnet(index, block.bits() + 1));
    halves
        .flat_map(|half| subtract(half, &overlapping))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn without(block: &str, exceptions: &[&str]) -> Vec<String> {
        let exceptions: Vec<Prefix> = exceptions.iter().map(|e| e.parse().unwrap()).collect();
        let rest = subtract(block.parse().unwrap(), &exceptions);
        rest.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn nested_and_foreign_exceptions_change_nothing() {
        let exceptions = ["10.0.0.64/26", "10.0.0.65/32", "10.1.0.0/16", "::/0"];
        assert_eq!(
            without("10.0.0.0/24", &exceptions),
            ["10.0.0.0/26", "10.0.0.128/25"]
        );
    }

    #[test]
    fn exceptions_can_cover_the_whole_block() {
        assert!(without("0.0.0.0/0", &["0.0.0.0/1", "128.0.0.0/1"]).is_empty());
    }

    #[test]
    fn one_excepted_address_leaves_one_prefix_per_bit() {
        assert_eq!(without("0.0.0.0/0", &["255.255.255.255/32"]).len(), 32);
        assert_eq!(without("::/0", &["fd00::1/128"]).len(), 128);
    }
}
