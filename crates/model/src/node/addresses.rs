//! All addresses of a node, and the ports on which nodes trust those addresses.
//!
//! Policies, Services, the fabric guard and `noverlay why` share this definition.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnet::IpNet;

use crate::address::{Family, Prefix};
use crate::names::NetworkName;

/// BGP's TCP port.
pub const BGP_PORT: u16 = 179;
/// The UDP ports of BFD (control, echo and multihop), VXLAN and Geneve.
pub const FABRIC_UDP_PORTS: [u16; 5] = [3784, 3785, 4784, 4789, 6081];
/// The offset of the management port's address in a node's subnet.
pub const MANAGEMENT: u128 = 2;
/// The Node annotation that lists the ports which the host forwards to its pods.
pub const HOST_PORTS: &str = "noverlay.io/host-ports";

/// The addresses at which a node's host answers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeAddresses {
    /// All but those of management ports. Node ports listen on these.
    pub host: BTreeSet<IpAddr>,
    /// The node's pod subnets, each of which has a management port.
    pub subnets: std::collections::BTreeMap<NetworkName, Vec<Prefix>>,
    /// The value of [`HOST_PORTS`].
    pub host_ports: String,
}

impl NodeAddresses {
    /// The node's subnets of one network.
    #[must_use]
    pub fn subnets_of(&self, network: &NetworkName) -> &[Prefix] {
        self.subnets.get(network).map_or(&[], Vec::as_slice)
    }

    /// The addresses of one network's management port.
    pub fn management(&self, network: &NetworkName) -> impl Iterator<Item = IpAddr> + use<'_> {
        self.subnets_of(network)
            .iter()
            .filter_map(|subnet| subnet.nth(MANAGEMENT))
    }

    /// The addresses as the pods of a network see them. The network's `ranges` hide all others that they overlap.
    pub fn seen_from(
        &self,
        network: &NetworkName,
        ranges: &[Prefix],
    ) -> impl Iterator<Item = IpAddr> {
        let outside = self
            .host
            .iter()
            .copied()
            .chain(self.management(&NetworkName::default_network()));
        outside
            .filter(|ip| !ranges.iter().any(|range| range.contains_ip(*ip)))
            .chain(self.management(network))
    }
}

/// The fewest prefixes that contain the same addresses, in order.
#[must_use]
pub fn aggregate(prefixes: impl IntoIterator<Item = Prefix>) -> Vec<Prefix> {
    let nets = prefixes
        .into_iter()
        .flat_map(|prefix| IpNet::new(prefix.network(), prefix.bits()));
    let merged = IpNet::aggregate(&nets.collect()).into_iter();
    merged
        .flat_map(|net| Prefix::new(net.addr(), net.prefix_len()))
        .collect()
}

/// Like [`aggregate`], but widens the longest prefixes of a family until it has at most `limit`.
#[must_use]
pub fn cover(prefixes: impl IntoIterator<Item = Prefix>, limit: usize) -> Vec<Prefix> {
    let all = aggregate(prefixes);
    let of_family = |family: Family| {
        let widened = |bits: u8| {
            let own = all.iter().filter(|prefix| prefix.family() == family);
            aggregate(own.flat_map(|prefix| Prefix::new(prefix.network(), prefix.bits().min(bits))))
        };
        let lengths = Vec::from_iter(0..=family.host_len());
        let fitting = lengths.partition_point(|bits| widened(*bits).len() <= limit);
        widened(lengths.into_iter().take(fitting).next_back().unwrap_or(0))
    };
    Family::ALL.into_iter().flat_map(of_family).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn prefixes(text: &str) -> Vec<Prefix> {
        text.split(' ').map(|word| word.parse().unwrap()).collect()
    }

    #[test]
    fn a_cover_is_exact_if_it_fits() {
        let given =
            prefixes("10.0.0.3/32 10.0.0.1/32 10.0.0.2/32 10.0.0.4/30 10.0.0.5/32 fd00::1/128");
        assert_eq!(
            cover(given, 3),
            prefixes("10.0.0.1/32 10.0.0.2/31 10.0.0.4/30 fd00::1/128")
        );
    }

    #[test]
    fn a_cover_of_scattered_nodes_is_small_and_omits_none() {
        let range: Prefix = "10.0.0.0/16".parse().unwrap();
        let nodes =
            Vec::from_iter((0..5000).map(|index| Prefix::host(range.nth(index * 13).unwrap())));
        let covering = cover(nodes.clone(), 64);
        assert!(covering.len() <= 64 && covering.iter().all(|prefix| range.contains(prefix)));
        assert!(
            nodes
                .iter()
                .all(|node| covering.iter().any(|prefix| prefix.contains(node)))
        );
    }
}
