//! Which addresses of a network's subnets belong to its pods.
//!
//! ACLs, EgressQoS and `noverlay why` share this definition.
//! Invariant: an address that a pod can get is never external.
//! Not here: routes, for which the whole subnet is on the link.

use std::net::IpAddr;

use crate::address::{ClusterSubnet, Prefix};
use crate::network::Network;
use crate::node::addresses::{MANAGEMENT, aggregate};
use crate::prefixes::subtract;
use crate::user_network::{UserNetwork, layer2};

/// The offset of the gateway's address in a subnet.
const GATEWAY: u128 = 1;

/// A network's subnets, without the parts that are left to external hosts.
///
/// Those parts are a Layer 2 network's `reservedSubnets` and `infrastructureSubnets`. The gateway and the management port are
/// never external, wherever they are listed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PodAddresses {
    ranges: Vec<ClusterSubnet>,
    external: Vec<Prefix>,
}

impl PodAddresses {
    /// Takes the network's subnets, and the ranges in which pods get no addresses.
    #[must_use]
    pub fn new(ranges: Vec<ClusterSubnet>, excluded: &[Prefix]) -> Self {
        let mut external = Vec::new();
        for cidr in ranges.iter().map(|range| range.cidr) {
            let own = [GATEWAY, MANAGEMENT].map(|offset| cidr.nth(offset));
            let own = Vec::from_iter(own.into_iter().flatten().map(Prefix::host));
            let parts = excluded.iter().filter_map(|part| cidr.intersection(part));
            external.extend(parts.flat_map(|part| subtract(part, &own)));
        }
        Self {
            ranges,
            external: aggregate(external),
        }
    }

    /// Those of a network that a node has read.
    #[must_use]
    pub fn of(network: &Network) -> Self {
        let excluded = network.layer2.as_ref().map(|own| own.excluded.as_slice());
        Self::new(network.subnets.clone(), excluded.unwrap_or_default())
    }

    /// Those that an object declares.
    #[must_use]
    pub fn declared(network: &UserNetwork) -> Self {
        Self::new(network.subnets.clone(), &layer2::excluded(network))
    }

    /// The whole subnets.
    #[must_use]
    pub fn ranges(&self) -> &[ClusterSubnet] {
        &self.ranges
    }

    /// The parts of the subnets that are left to external hosts.
    #[must_use]
    pub fn external(&self) -> &[Prefix] {
        &self.external
    }

    /// The rest of the subnets.
    #[must_use]
    pub fn prefixes(&self) -> Vec<Prefix> {
        let rest = |range: &ClusterSubnet| subtract(range.cidr, &self.external);
        self.ranges.iter().flat_map(rest).collect()
    }

    /// Whether an address is in the subnets, whoever has it.
    #[must_use]
    pub fn is_in_subnets(&self, ip: IpAddr) -> bool {
        self.ranges.iter().any(|range| range.cidr.contains_ip(ip))
    }

    /// Whether an address is in [`Self::external`].
    #[must_use]
    pub fn is_external(&self, ip: IpAddr) -> bool {
        self.external.iter().any(|part| part.contains_ip(ip))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The external parts of 10.0.0.0/24, and the rest.
    fn split(excluded: &[&str]) -> [String; 2] {
        let range = ClusterSubnet {
            cidr: "10.0.0.0/24".parse().unwrap(),
            host_len: 24,
        };
        let excluded: Vec<Prefix> = excluded.iter().map(|text| text.parse().unwrap()).collect();
        let pods = PodAddresses::new(vec![range], &excluded);
        [pods.external().to_vec(), pods.prefixes()]
            .map(|all| Vec::from_iter(all.iter().map(Prefix::to_string)).join(" "))
    }

    #[test]
    fn only_excluded_parts_of_the_subnets_are_external() {
        assert_eq!(split(&[]), ["", "10.0.0.0/24"]);
        assert_eq!(
            split(&["10.0.0.128/25", "10.0.0.200/32", "10.1.0.0/24", "::/0"]),
            ["10.0.0.128/25", "10.0.0.0/25"]
        );
    }

    #[test]
    fn the_gateway_and_the_management_port_are_never_external() {
        let [external, _] = split(&["10.0.0.0/29"]);
        assert_eq!(external, "10.0.0.0/32 10.0.0.3/32 10.0.0.4/30");
        let [_, rest] = split(&["0.0.0.0/0"]);
        assert_eq!(rest, "10.0.0.1/32 10.0.0.2/32");
    }
}
