//! Maps tunnel keys to addresses. Existing claims depend on this mapping, so it must never change.

use std::net::IpAddr;
use std::ops::Range;

use model::address::{InterfaceAddr, Prefix};
use model::network::Network;

use crate::allocator::{FIRST, capacity};

/// ovn-northd gives the lower keys to the router and management ports.
const KEYS: Range<u32> = 256..32_256;

/// The pod addresses of a Layer 2 network, as ranges of offsets in each subnet.
pub(super) struct Pool(Vec<(Prefix, Vec<Range<u128>>)>);

impl Pool {
    /// `None` for a Layer 3 network.
    pub(super) fn of(network: &Network) -> Option<Self> {
        let excluded = &network.layer2.as_ref()?.excluded;
        let mut subnets = Vec::from_iter(
            network
                .prefixes()
                .map(|subnet| (subnet, usable(subnet, excluded))),
        );
        subnets.sort_by_key(|(subnet, _)| subnet.network());
        Some(Self(subnets))
    }

    /// The keys that have an address in every subnet.
    pub(super) fn keys(&self) -> Range<u32> {
        let sizes = self.0.iter().map(|(_, ranges)| {
            ranges
                .iter()
                .map(|range| range.end - range.start)
                .sum::<u128>()
        });
        let size = u32::try_from(sizes.min().unwrap_or_default()).unwrap_or(u32::MAX);
        KEYS.start..KEYS.end.min(KEYS.start.saturating_add(size))
    }

    /// A key's addresses, IPv4 first.
    pub(super) fn addresses(&self, key: u32) -> Option<Vec<InterfaceAddr>> {
        let index = KEYS
            .contains(&key)
            .then(|| usize::try_from(key - KEYS.start).ok())??;
        let address = |(subnet, ranges): &(Prefix, Vec<Range<u128>>)| {
            let ip = subnet.nth(ranges.iter().cloned().flatten().nth(index)?)?;
            Some(InterfaceAddr {
                ip,
                len: subnet.bits(),
            })
        };
        self.0.iter().map(address).collect()
    }
}

fn usable(subnet: Prefix, excluded: &[Prefix]) -> Vec<Range<u128>> {
    let first = |prefix: &Prefix| match prefix.network() {
        IpAddr::V4(ip) => u128::from(ip.to_bits()),
        IpAddr::V6(ip) => ip.to_bits(),
    };
    let mut holes = Vec::from_iter(excluded.iter().filter(|hole| hole.overlaps(&subnet)));
    holes.sort_by_key(|hole| hole.network());
    let (mut ranges, mut next, end) = (Vec::new(), FIRST, FIRST + capacity(subnet));
    for hole in holes {
        let start = first(hole).saturating_sub(first(&subnet));
        ranges.push(next..start.min(end));
        next = next.max(start.saturating_add(hole.subnet_count(hole.family().host_len())));
    }
    ranges.push(next..end);
    ranges.retain(|range| !range.is_empty());
    ranges
}
