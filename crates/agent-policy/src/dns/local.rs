//! Finds the DNS caches on this node, such as `NodeLocal DNSCache`.
//!
//! Invariant: only an address with a full-length prefix counts, on an interface that is dedicated to a cache. A container runtime
//! also binds the node's own address for a pod's `hostPort`, and that can be a /32 too.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use model::ObjectKey;
use nix::sys::socket::SockaddrStorage;

use super::answer::PORT;

/// The interface of `NodeLocal DNSCache`, which has no link-local address with IPv6.
const CACHE_INTERFACE: &str = "nodelocaldns";

/// The Service that stands for the cluster's DNS in `[pod-network] dns-resolvers`.
pub(super) fn cluster_dns() -> ObjectKey {
    ObjectKey::new("kube-system", "kube-dns")
}

/// The addresses of the node's own DNS caches.
#[derive(Debug)]
pub struct LocalResolvers {
    is_enabled: bool,
    known: BTreeSet<IpAddr>,
}

impl LocalResolvers {
    /// How often to call [`Self::poll`]. The kernel has no event for a new socket.
    pub const INTERVAL: Duration = Duration::from_secs(1);

    /// It finds nothing unless the configured `services` include the cluster's DNS.
    #[must_use]
    pub fn new(services: &BTreeSet<ObjectKey>) -> Self {
        Self {
            is_enabled: services.contains(&cluster_dns()),
            known: BTreeSet::new(),
        }
    }

    /// Reads the host's sockets. A cache that restarts stays known for as long as the host has its address.
    pub fn poll(&mut self) -> &BTreeSet<IpAddr> {
        if self.is_enabled {
            let tables =
                ["udp", "udp6"].map(|name| std::fs::read_to_string(format!("/proc/net/{name}")));
            let bound =
                BTreeSet::from_iter(tables.iter().flatten().flat_map(|text| listeners(text)));
            // Most nodes have at most a stub on the loopback address, and listing the addresses costs more.
            if (!self.known.is_empty() || bound.iter().any(|ip| !ip.is_loopback()))
                && let Ok(addresses) = host_addresses()
            {
                self.update(&bound, addresses);
            }
        }
        &self.known
    }

    /// `addresses` has the interface of each.
    fn update(&mut self, bound: &BTreeSet<IpAddr>, mut addresses: BTreeMap<IpAddr, String>) {
        let has_wildcard = bound.iter().any(IpAddr::is_unspecified);
        let is_link_local = |ip: &IpAddr| matches!(ip, IpAddr::V4(v4) if v4.is_link_local());
        addresses.retain(|ip, _| {
            let is_served = bound.contains(ip) || has_wildcard && is_link_local(ip);
            !ip.is_loopback() && (is_served || self.known.contains(ip))
        });
        let is_dedicated = |interface: &String| {
            let mut all = addresses.iter();
            interface == CACHE_INTERFACE
                || interface != "lo" && all.any(|(ip, own)| own == interface && is_link_local(ip))
        };
        let caches = addresses
            .iter()
            .filter(|(ip, own)| is_link_local(ip) || is_dedicated(own));
        self.known = caches.map(|(ip, _)| *ip).collect();
    }
}

/// The addresses with a full-length prefix, and their interfaces.
fn host_addresses() -> nix::Result<BTreeMap<IpAddr, String>> {
    let ip = |address: SockaddrStorage| {
        let v4 = address.as_sockaddr_in().map(|v4| IpAddr::V4(v4.ip()));
        v4.or(address.as_sockaddr_in6().map(|v6| IpAddr::V6(v6.ip())))
    };
    let full = [IpAddr::from([u8::MAX; 4]), IpAddr::from([u8::MAX; 16])];
    let addresses = nix::ifaddrs::getifaddrs()?.filter_map(|entry| {
        let mask = ip(entry.netmask?)?;
        let address = ip(entry.address?).filter(|_| full.contains(&mask))?;
        Some((address, entry.interface_name))
    });
    Ok(addresses.collect())
}

/// The local addresses of the sockets on port 53, from `/proc/net/udp` or `udp6`.
fn listeners(table: &str) -> impl Iterator<Item = IpAddr> {
    table.lines().filter_map(|line| {
        let (address, port) = line.split_whitespace().nth(1)?.split_once(':')?;
        u16::from_str_radix(port, 16)
            .ok()
            .filter(|port| *port == PORT)?;
        // Each 32 bits are printed as a number in the host's byte order.
        let mut bytes = Vec::new();
        for start in (0..address.len()).step_by(8) {
            let word = u32::from_str_radix(address.get(start..start + 8)?, 16).ok()?;
            bytes.extend(word.to_ne_bytes());
        }
        match <[u8; 4]>::try_from(bytes.as_slice()) {
            Ok(v4) => Some(Ipv4Addr::from(v4).into()),
            Err(_) => Some(Ipv6Addr::from(<[u8; 16]>::try_from(bytes).ok()?).to_canonical()),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(texts: &[&str]) -> BTreeSet<IpAddr> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    #[test]
    #[cfg(target_endian = "little")]
    fn only_sockets_on_port_53_count() {
        let table = "  sl  local_address rem_address   st\n\
            1: 0A14FEA9:0035 00000000:0000 07\n\
            2: 0B14FEA9:9C40 0A14FEA9:0035 01\n\
            3: 000000FD00000000000000000A000000:0035 00000000000000000000000000000000:0000 07\n";
        assert_eq!(
            BTreeSet::from_iter(listeners(table)),
            set(&["169.254.20.10", "fd00::a"])
        );
    }

    #[test]
    fn a_cache_counts_until_the_host_loses_its_address() {
        let mut found = LocalResolvers::new(&[cluster_dns()].into());
        let host = ["169.254.20.10", "192.0.2.1", "fd00::a", "::1"];
        for (bound, addresses, expected) in [
            (&["::1", "192.0.2.9"][..], &host[..], &[][..]),
            (&["0.0.0.0"], &host, &["169.254.20.10"]),
            (&["fd00::a"], &host, &["169.254.20.10", "fd00::a"]),
            (&[], &host[1..], &["fd00::a"]),
        ] {
            let addresses = set(addresses).into_iter();
            found.update(
                &set(bound),
                addresses.map(|ip| (ip, CACHE_INTERFACE.into())).collect(),
            );
            assert_eq!(found.known, set(expected), "{bound:?}");
        }
    }

    #[test]
    fn a_nodes_own_address_is_no_cache_even_if_it_serves_dns() {
        let host = [
            ("192.0.2.1", "lo"),
            ("169.254.20.11", "lo"),
            ("192.0.2.2", "dummy0"),
            ("169.254.20.10", "cache"),
            ("10.96.0.10", "cache"),
        ];
        let addresses = BTreeMap::from(host.map(|(ip, link)| (ip.parse().unwrap(), link.into())));
        let mut found = LocalResolvers::new(&[cluster_dns()].into());
        found.update(&addresses.keys().copied().collect(), addresses);
        assert_eq!(
            found.known,
            set(&["169.254.20.10", "169.254.20.11", "10.96.0.10"])
        );
    }
}
