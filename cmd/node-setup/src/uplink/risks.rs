//! What would stop working if an uplink joined the bridge. No I/O.
//! In: the uplink and the host's routes. Out: one sentence for each problem, with its remedy.

use std::net::IpAddr;

use super::{Address, Route, Uplink, default_route};

impl Address {
    /// keepalived and kube-vip add a host address, or a second address in the node's subnet.
    fn is_alias_of(&self, own: &Self) -> bool {
        let (common, width) = match (self.local, own.local) {
            (IpAddr::V4(a), IpAddr::V4(b)) => ((a.to_bits() ^ b.to_bits()).leading_zeros(), 32),
            (IpAddr::V6(a), IpAddr::V6(b)) => ((a.to_bits() ^ b.to_bits()).leading_zeros(), 128),
            _ => return false,
        };
        self.prefixlen == width || common >= u32::from(own.prefixlen)
    }
}

impl Uplink {
    /// A DHCP client receives nothing on a port of the bridge. Addresses from SLAAC need no lease.
    pub(crate) fn lease(&self) -> Option<String> {
        let is_leased = |a: &&Address| a.dynamic && (a.local.is_ipv4() || a.prefixlen == 128);
        let address = self.addresses.iter().find(is_leased)?.local;
        Some(format!(
            "{address} is a dynamic address, and its DHCP lease could not be renewed (configure a static address, or let the host create the bridge)"
        ))
    }

    /// On the bridge, an address has no lifetime, and the program that added it cannot remove it.
    pub(crate) fn transient_address(&self, node_ips: &[IpAddr]) -> Option<String> {
        let is_own = |a: &&Address| node_ips.contains(&a.local);
        self.addresses.iter().find_map(|address| {
            let ip = address.local;
            let mut own = self.addresses.iter().filter(is_own);
            if address.dynamic {
                (ip.is_ipv6() && address.prefixlen < 128).then(|| format!(
                    "{ip} comes from SLAAC, and would outlive its prefix (configure a static address, or let the host create the bridge)"
                ))
            } else {
                (!is_own(&address) && own.any(|own| address.is_alias_of(own))).then(|| format!(
                    "{ip} may be a virtual IP, and would stay on this node after a failover (let the host create the bridge, and configure the address there)"
                ))
            }
        })
    }

    /// The shared gateway uses only the uplink.
    pub(crate) fn missing_default_route(&self, routes: &[Route], ipv6: bool) -> Option<String> {
        let other = default_route(routes, ipv6).filter(|route| !route.uses(&self.name))?;
        default_route(&self.routes, ipv6).is_none().then(|| format!(
            "the default route uses {}, so pods would have no egress (set [gateway] mode = local or next-hop, and confirm with --uplink={})",
            other.dev.as_deref().unwrap_or("other interfaces"),
            self.name
        ))
    }
}
