//! The MAC addresses at which nodes receive the direct path.
//! In: the Nodes, and the bridge's addresses. Out: the addresses by node and network.
//! Invariant: another node counts only if it has an address in one of the bridge's subnets, and only for networks that are ready.
//! Not here: whether frames really reach it, which probes verify.

use std::collections::BTreeMap;

use model::node::Node;
use model::{InterfaceAddr, Mac, NetworkName, NodeName};

use super::Memory;

impl Memory {
    pub(super) fn direct_macs(
        &self,
        bridge: &[InterfaceAddr],
    ) -> BTreeMap<NodeName, BTreeMap<NetworkName, Mac>> {
        let is_on_link = |node: &Node| {
            let primary = node.primary.known().into_iter().flatten().map(|a| a.ip);
            let mut addresses = node.internal_ips.iter().copied().chain(primary);
            addresses.any(|ip| bridge.iter().any(|own| own.subnet().contains_ip(ip)))
        };
        let mut found = BTreeMap::new();
        for node in self.nodes.iter().flatten() {
            let mut macs = node.direct_macs.clone();
            macs.retain(|network, _| node.underlay_ready.contains_key(network));
            if !macs.is_empty() && (node.name == self.config.node || is_on_link(node)) {
                found.insert(node.name.clone(), macs);
            }
        }
        found
    }
}
