//! Chooses a free address in a subnet.
//!
//! Other nodes learn late that a pod is gone, so a freed address is reused as late as possible. The allocator's memory
//! affects only this order: the caller says which addresses are in use.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;

use model::address::{Family, Prefix};

/// The offset of the first pod address. The gateway and the management port come before it.
pub(crate) const FIRST: u128 = 3;
/// How many freed addresses are remembered.
const REMEMBERED: usize = 1024;

/// The order of allocation for one network.
#[derive(Debug, Default)]
pub(crate) struct Allocator {
    /// The offset of the last allocation in each subnet.
    last: BTreeMap<Prefix, u128>,
    /// Oldest first.
    freed: VecDeque<IpAddr>,
}

impl Allocator {
    /// Returns the next address in round-robin order that is not in use and was not freed recently, or else the one that
    /// was freed first. After a restart, the order continues after the highest address in use.
    pub(crate) fn allocate(&mut self, subnet: Prefix, used: &BTreeSet<IpAddr>) -> Option<IpAddr> {
        let end = FIRST + capacity(subnet);
        let highest = || used.iter().rev().find_map(|ip| offset(subnet, *ip));
        let last = self.last.get(&subnet).copied().or_else(highest);
        let start = last.map_or(FIRST, |last| last + 1);
        let freed: BTreeSet<&IpAddr> = self.freed.iter().collect();
        let candidates = (start..end).chain(FIRST..start.min(end));
        let ip = candidates
            .filter_map(|offset| subnet.nth(offset))
            .filter(|ip| !freed.contains(ip))
            .chain(self.freed.iter().copied())
            .find(|ip| !used.contains(ip) && offset(subnet, *ip).is_some())?;
        self.last.insert(subnet, offset(subnet, ip)?);
        self.freed.retain(|other| *other != ip);
        Some(ip)
    }

    /// Notes that an address is about to be freed.
    pub(crate) fn free(&mut self, ip: IpAddr) {
        self.freed.retain(|other| *other != ip);
        if self.freed.len() == REMEMBERED {
            self.freed.pop_front();
        }
        self.freed.push_back(ip);
    }
}

/// The number of pod addresses in a subnet.
pub(crate) fn capacity(subnet: Prefix) -> u128 {
    let broadcast = u128::from(subnet.family() == Family::V4);
    let all = subnet.subnet_count(subnet.family().host_len());
    all.saturating_sub(FIRST + broadcast)
}

/// The number of pod addresses in a subnet that are not in use.
pub(crate) fn available(subnet: Prefix, used: &BTreeSet<IpAddr>) -> u128 {
    let taken = used.iter().filter_map(|ip| offset(subnet, *ip)).count();
    capacity(subnet).saturating_sub(taken as u128)
}

/// The offset of a pod address in its subnet.
fn offset(subnet: Prefix, ip: IpAddr) -> Option<u128> {
    let number = |ip| match ip {
        IpAddr::V4(ip) => u128::from(u32::from(ip)),
        IpAddr::V6(ip) => u128::from(ip),
    };
    let offset = number(ip).checked_sub(number(subnet.network()))?;
    let is_for_pods = (FIRST..FIRST + capacity(subnet)).contains(&offset);
    (subnet.contains_ip(ip) && is_for_pods).then_some(offset)
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Subnet(Allocator, Prefix, BTreeSet<IpAddr>);

    impl Subnet {
        fn new(prefix: &str, used: &[&str]) -> Self {
            let used = used.iter().map(|ip| ip.parse().unwrap()).collect();
            Self(Allocator::default(), prefix.parse().unwrap(), used)
        }

        fn take(&mut self, count: usize) -> Vec<String> {
            let next = || {
                let ip = self.0.allocate(self.1, &self.2)?;
                assert!(self.2.insert(ip));
                Some(ip.to_string())
            };
            std::iter::from_fn(next).take(count).collect()
        }

        fn free(&mut self, ip: &str) {
            self.0.free(ip.parse().unwrap());
            assert!(self.2.remove(&ip.parse().unwrap()));
        }
    }

    #[test]
    fn reserved_addresses_are_never_allocated() {
        let all = Subnet::new("10.0.0.0/29", &["10.0.0.2", "10.0.0.7"]).take(9);
        assert_eq!(all, ["10.0.0.3", "10.0.0.4", "10.0.0.5", "10.0.0.6"]);
        assert_eq!(Subnet::new("fd00::/126", &[]).take(9), ["fd00::3"]);
        assert_eq!(Subnet::new("fd00::/64", &[]).take(1), ["fd00::3"]);
        for tiny in ["10.0.0.0/30", "10.0.0.0/32", "fd00::/127"] {
            assert!(Subnet::new(tiny, &[]).take(1).is_empty());
        }
    }

    #[test]
    fn a_restart_continues_after_the_highest_address() {
        let mut subnet = Subnet::new("10.0.0.0/29", &["10.0.0.5", "10.0.1.3", "fd00::9"]);
        assert_eq!(available(subnet.1, &subnet.2), 3);
        assert_eq!(subnet.take(9), ["10.0.0.6", "10.0.0.3", "10.0.0.4"]);
    }

    #[test]
    fn freed_addresses_come_last_and_oldest_first() {
        let mut subnet = Subnet::new("10.0.0.0/29", &["10.0.0.3", "10.0.0.6"]);
        subnet.take(1);
        for ip in ["10.0.0.6", "10.0.0.3", "10.0.0.4"] {
            subnet.free(ip);
        }
        let order = ["10.0.0.5", "10.0.0.6", "10.0.0.3", "10.0.0.4"];
        assert_eq!(subnet.take(9), order);
    }
}
