//! Released items that have a successor. No product code calls them.

use std::collections::BTreeMap;

use model::NetworkName;
use model::address::ClusterSubnet;
use model::pod_addresses::PodAddresses;

use crate::Planner;

impl Planner {
    /// Calls [`Self::set_pod_addresses`] for networks without external hosts.
    #[deprecated(note = "use `Planner::set_pod_addresses`")]
    pub fn set_pod_ranges(&mut self, ranges: &BTreeMap<NetworkName, Vec<ClusterSubnet>>) {
        let whole = ranges
            .iter()
            .map(|(name, own)| (name.clone(), PodAddresses::new(own.clone(), &[])));
        self.set_pod_addresses(whole.collect());
    }
}
