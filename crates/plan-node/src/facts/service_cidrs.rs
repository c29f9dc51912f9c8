//! Adds the ranges of ServiceCIDR objects to `[kubernetes] service-cidrs`.

use std::collections::BTreeSet;

use model::address::{InterfaceAddr, Prefix};
use model::network::Network;

use super::Memory;

impl Memory {
    /// Sets the ranges of all ServiceCIDR objects.
    pub fn set_service_cidrs(&mut self, ranges: BTreeSet<Prefix>) {
        self.listed_service_cidrs = ranges;
    }

    /// A node-local DNS cache gives every node the cluster IP of the DNS Service.
    pub(super) fn is_cluster_ip(&self, address: &InterfaceAddr, ranges: &[Prefix]) -> bool {
        let ip = address.ip;
        address.subnet() == Prefix::host(ip)
            && ranges.iter().any(|range| range.contains_ip(ip))
            && !self.own.iter().any(|own| own.internal_ips.contains(&ip))
    }

    /// Skips a listed range that would capture the traffic of pods, nodes or the API server. Its Services report that.
    pub(super) fn service_cidrs(&self, networks: &[Network]) -> Vec<Prefix> {
        let mut ranges = self.config.service_cidrs.clone();
        let internal = self.internal_ranges(networks);
        let nodes = self
            .nodes
            .iter()
            .flatten()
            .flat_map(|node| &node.internal_ips);
        let hosts = nodes.chain(self.api_servers.iter().flatten());
        for range in &self.listed_service_cidrs {
            if !ranges.iter().any(|known| known.contains(range))
                && !internal.iter().any(|other| other.overlaps(range))
                && !hosts.clone().any(|ip| range.contains_ip(*ip))
            {
                ranges.push(*range);
            }
        }
        ranges
    }
}
