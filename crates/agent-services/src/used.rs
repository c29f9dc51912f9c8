//! Remembers who asked for each first-use VIP, and chooses the one that makes room for another.

use std::collections::{BTreeMap, VecDeque};

use plan_services::{Frontend, Protocol};

/// The most frontends that get a VIP on first use.
pub(crate) const MAX_USED: usize = 4096;

/// The OpenFlow port of the pod that asked for a VIP. `None` stands for the VIPs that existed already.
pub(crate) type User = Option<u32>;

/// Each user's frontends, oldest first.
#[derive(Default)]
pub(crate) struct Used(BTreeMap<User, VecDeque<Frontend>>);

impl Used {
    pub(crate) fn frontends(&self) -> impl Iterator<Item = Frontend> {
        self.0.values().flatten().copied()
    }

    /// Adds a new frontend, and returns the one that it replaces. That is the largest user's, so a scan displaces only itself.
    pub(crate) fn add(&mut self, user: User, frontend: Frontend) -> Option<Frontend> {
        let is_full = self.0.values().map(VecDeque::len).sum::<usize>() >= MAX_USED;
        let largest = self.0.values_mut().max_by_key(|own| own.len());
        let removed = largest.filter(|_| is_full).and_then(|own| {
            // Removing a VIP for UDP flushes its connections, while others keep their endpoint.
            let oldest = own.iter().position(|old| old.protocol != Protocol::Udp);
            own.remove(oldest.unwrap_or(0))
        });
        self.0.retain(|_, own| !own.is_empty());
        self.0.entry(user).or_default().push_back(frontend);
        removed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frontend(protocol: Protocol, port: u16) -> Frontend {
        let ip = [192, 0, 2, 1].into();
        Frontend { ip, protocol, port }
    }

    #[test]
    fn a_scan_replaces_only_its_own_frontends_and_udp_last() {
        let mut used = Used::default();
        let kept = [frontend(Protocol::Tcp, 1), frontend(Protocol::Udp, 2)];
        assert_eq!(used.add(Some(7), kept[0]), None);
        assert_eq!(used.add(Some(8), kept[1]), None);
        let scan = (100..10_000).map(|port| frontend(Protocol::Tcp, port));
        let removed = Vec::from_iter(scan.clone().filter_map(|new| used.add(Some(8), new)));
        assert_eq!(removed, Vec::from_iter(scan.take(9900 + 2 - MAX_USED)));
        assert_eq!(used.frontends().count(), MAX_USED);
        assert!(kept.iter().all(|one| used.frontends().any(|f| f == *one)));
    }
}
