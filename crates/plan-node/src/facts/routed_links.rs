//! The links that lead to other nodes without having this node's address.
//! In: the links of the kernel's BGP routes. Out: their names.
//! Invariant: a link that loses its routes still counts, so a link failure changes neither the MTU nor a rule.

use std::collections::BTreeSet;

use model::address::{Family, Prefix};
use model::kernel::LinkFact;
use model::names::is_management_device;
use model::network::Network;

use super::{Facts, Memory};

impl Memory {
    /// The prefixes whose BGP routes show such links. There are none if the plan does not depend on them.
    #[must_use]
    pub fn routed_ranges(&self, facts: &Facts) -> Vec<Prefix> {
        if self.config.beside {
            return facts.networks.iter().flat_map(Network::prefixes).collect();
        }
        let mut nodes = facts.nodes.iter().flatten();
        let own = nodes.find(|node| node.name == self.config.node);
        let may_be_loopback = |link: &LinkFact| {
            let mut addresses = link.addresses.iter();
            addresses.any(|address| {
                own.is_some_and(|own| own.internal_ips.contains(&address.ip))
                    && (link.name == "lo" || address.len == Family::of(address.ip).host_len())
            })
        };
        if self.may_lack_uplink() && facts.links.iter().flatten().any(may_be_loopback) {
            Family::ALL.map(Prefix::all).into()
        } else {
            Vec::new()
        }
    }

    /// Adds the indexes of the links that BGP routes within [`Self::routed_ranges`] use in the main table.
    pub fn add_routed_links(&mut self, indexes: BTreeSet<u32>) {
        self.routed_links.extend(indexes);
    }

    /// Their sorted names. Routes that leak from a VRF do not count.
    pub(super) fn routed_link_names(&self) -> Vec<String> {
        let links = self.links.iter().flatten().filter(|link| {
            self.routed_links.contains(&link.index)
                && link.vrf_table.is_none()
                && link.master.is_none()
                && link.name != "lo"
                && link.name != self.config.bridge
                && !is_management_device(&link.name)
        });
        let names: BTreeSet<&String> = links.map(|link| &link.name).collect();
        names.into_iter().cloned().collect()
    }
}
