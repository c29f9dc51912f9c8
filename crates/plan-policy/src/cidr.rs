//! Removes the exceptions from an `ipBlock`. OVN would expand a list of negated prefixes into their cross product.

use std::net::IpAddr;

use model::Prefix;
pub use model::prefixes::subtract;

/// An `ipBlock` whose exceptions have not been subtracted yet. Each of them can add one prefix per address bit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Block {
    cidr: Prefix,
    /// Sorted and disjoint. Each overlaps `cidr`.
    exceptions: Box<[Prefix]>,
}

impl Block {
    /// The addresses of `cidr` that are in none of the exceptions.
    #[must_use]
    pub fn new(cidr: Prefix, mut exceptions: Vec<Prefix>) -> Self {
        exceptions.retain(|exception| exception.overlaps(&cidr));
        exceptions.sort();
        exceptions.dedup_by(|later, earlier| earlier.contains(later));
        Self {
            cidr,
            exceptions: exceptions.into(),
        }
    }

    /// The fewest prefixes that cover the block.
    #[must_use]
    pub fn prefixes(&self) -> Vec<Prefix> {
        subtract(self.cidr, &self.exceptions)
    }

    /// The length of [`Self::prefixes`], without computing them.
    #[must_use]
    pub fn prefix_count(&self) -> usize {
        // Each prefix above an exception is split once, which adds one piece. The exceptions are among the pieces.
        let (mut pieces, mut previous) = (1, None::<u128>);
        for exception in &self.exceptions {
            let bits = match exception.network() {
                IpAddr::V4(address) => u128::from(address.to_bits()) << 96,
                IpAddr::V6(address) => address.to_bits(),
            };
            let shared = previous
                .replace(bits)
                .map(|other| (other ^ bits).leading_zeros());
            let split_down_to = shared.map_or(self.cidr.bits().into(), |shared| shared + 1);
            pieces += u32::from(exception.bits()).saturating_sub(split_down_to) as usize;
        }
        pieces - self.exceptions.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn without(block: &str, exceptions: &[&str]) -> Vec<String> {
        let exceptions: Vec<Prefix> = exceptions.iter().map(|e| e.parse().unwrap()).collect();
        let rest = subtract(block.parse().unwrap(), &exceptions);
        let block = Block::new(block.parse().unwrap(), exceptions);
        assert_eq!(
            (&block.prefixes(), block.prefix_count()),
            (&rest, rest.len())
        );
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
