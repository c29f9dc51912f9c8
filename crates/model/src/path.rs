//! The paths that pod traffic can take outside the tunnel, and the addresses that probe them.
//! In: node subnets and cluster subnets. Out: probe addresses, and OVN constants that match them on every node.
//! Invariant: a probe's source address selects its path, and no pod has a probe address.
//! Not here: sending probes (`probes`), the router policies that route them (`plan_node::adopt`).

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use crate::address::{ClusterSubnet, Family, Prefix};

/// Offset of the cluster router's port in a node subnet.
const ROUTER: u128 = 1;
/// Offset of the management port in a node subnet.
const MANAGEMENT_PORT: u128 = 2;
/// Offset of the host path's IPv6 probe address in a /64. IPAM assigns only low addresses.
const HOST_PROBE_V6: u128 = 0xffff << 48;

/// A path between pods of two nodes that bypasses the tunnel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PodPath {
    /// Through a gateway router, without leaving Open vSwitch.
    Direct,
    /// Through the management port and the host's routing table.
    Host,
}

impl PodPath {
    /// Both paths, the faster one first.
    pub const ALL: [Self; 2] = [Self::Direct, Self::Host];

    /// The name in NodeRoutes, metrics and logs.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Direct => "direct",
            Self::Host => "host",
        }
    }

    /// The source address of this path's probes on the node that owns `subnet`.
    #[must_use]
    pub fn probe_source(self, subnet: Prefix) -> Option<IpAddr> {
        subnet.nth(self.source_offset(subnet.family()))
    }

    /// An OVN constant that matches this path's probe source on every node, such as `10.128.0.2/255.255.0.255`.
    #[must_use]
    pub fn probe_sources(self, cluster: ClusterSubnet) -> Option<String> {
        on_every_node(cluster, self.source_offset(cluster.cidr.family()))
    }

    const fn source_offset(self, family: Family) -> u128 {
        match (self, family) {
            (Self::Direct, _) => MANAGEMENT_PORT,
            (Self::Host, Family::V4) => 0,
            (Self::Host, Family::V6) => HOST_PROBE_V6,
        }
    }
}

impl fmt::Display for PodPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The paths that pod traffic may take. Source: `[no-overlay] path`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum PathPreference {
    /// The direct path, else the host path, else the tunnel.
    #[default]
    Auto,
    /// The direct path, else the tunnel.
    Direct,
    /// The host path, else the tunnel.
    Host,
}

impl PathPreference {
    /// Whether traffic between pods may take `path`.
    #[must_use]
    pub const fn allows(self, path: PodPath) -> bool {
        matches!(
            (self, path),
            (Self::Auto, _) | (Self::Direct, PodPath::Direct) | (Self::Host, PodPath::Host)
        )
    }
}

/// The address that answers probes for `subnet`: the cluster router's port.
#[must_use]
pub fn probe_target(subnet: Prefix) -> Option<IpAddr> {
    subnet.nth(ROUTER)
}

/// An OVN constant that matches every node's [`probe_target`], such as `10.128.0.1/255.255.0.255`.
#[must_use]
pub fn probe_targets(cluster: ClusterSubnet) -> Option<String> {
    on_every_node(cluster, ROUTER)
}

/// The address at `offset` in any node subnet of `cluster`, as `address/mask`.
fn on_every_node(cluster: ClusterSubnet, offset: u128) -> Option<String> {
    let address = cluster.cidr.subnet(0, cluster.host_len)?.nth(offset)?;
    let width = cluster.cidr.family().host_len();
    let bits_after = |prefix_len: u8| {
        let shift = 128 - u32::from(width.saturating_sub(prefix_len));
        u128::MAX.checked_shr(shift).unwrap_or(0)
    };
    let node_bits = bits_after(cluster.cidr.bits()) & !bits_after(cluster.host_len);
    let mask = match address {
        IpAddr::V4(_) => IpAddr::V4(Ipv4Addr::from(!u32::try_from(node_bits).ok()?)),
        IpAddr::V6(_) => IpAddr::V6(Ipv6Addr::from(!node_bits)),
    };
    Some(format!("{address}/{mask}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_path_has_its_own_probe_source() {
        for (subnet, direct, host) in [
            ("10.128.2.0/23", "10.128.2.2", "10.128.2.0"),
            ("fd00:0:0:3::/64", "fd00:0:0:3::2", "fd00:0:0:3:ffff::"),
        ] {
            let sources = PodPath::ALL.map(|path| path.probe_source(subnet.parse().unwrap()));
            assert_eq!(sources, [direct.parse().ok(), host.parse().ok()]);
        }
    }

    #[test]
    fn masked_constants_ignore_only_the_node_bits() {
        let v4 = "10.128.0.0/14/23".parse().unwrap();
        assert_eq!(probe_targets(v4).unwrap(), "10.128.0.1/255.252.1.255");
        let v6 = "fd00:10:128::/48/64".parse().unwrap();
        assert_eq!(
            PodPath::Host.probe_sources(v6).unwrap(),
            "fd00:10:128:0:ffff::/ffff:ffff:ffff:0:ffff:ffff:ffff:ffff"
        );
    }
}
