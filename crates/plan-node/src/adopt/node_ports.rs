//! Keeps pod traffic on Geneve if its destination port is also a NodePort.
//! In: a network's share of the node, and the cluster's NodePorts. Out: one cluster router policy per IP family.
//! Invariant: Services in Kubernetes' default range never change the policy. Not here: watching Services (the node-agent).
//!
//! OVN-Kubernetes' flows on the peer's bridge match a NodePort by its number alone, whatever the packet's addresses and network.
//! They send the packet to the gateway router of the Service's network, which drops it, or with `externalTrafficPolicy: Local` to
//! a host-network endpoint. This affects the direct path and the host path alike.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use model::nb::{BESIDE, Owner, Rows, priority};

use super::direct::{cluster_subnets, constants, policy};
use super::north::families;
use crate::north::rows_builder::RowsBuilder;
use crate::snapshot::NetworkView;

/// Kubernetes' default NodePort range. All of it stays on Geneve, so that a new Service needs no reaction from the node-agent.
pub const DEFAULT_RANGE: RangeInclusive<u16> = 30_000..=32_767;

/// The cluster's NodePorts outside [`DEFAULT_RANGE`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodePorts {
    /// Those that Services have.
    Allocated(BTreeSet<u16>),
    /// The node-agent may not list Services, so any port can be one.
    Unknown,
}

impl Default for NodePorts {
    fn default() -> Self {
        Self::Allocated(BTreeSet::new())
    }
}

impl NodePorts {
    /// Treats all ports from the first to the last as allocated.
    #[must_use]
    pub fn with_range(mut self, range: Option<(u16, u16)>) -> Self {
        if let (Self::Allocated(ports), Some((first, last))) = (&mut self, range) {
            ports.append(&mut (first..=last).collect());
        }
        self
    }

    /// The match for these ports of one protocol.
    fn matches(&self, protocol: &str) -> String {
        let Self::Allocated(ports) = self else {
            return protocol.to_owned();
        };
        let range = |(first, last): (u16, u16)| format!("{first} <= {protocol}.dst <= {last}");
        let (mut parts, mut single) = (vec![range(DEFAULT_RANGE.into_inner())], Vec::new());
        let ports = Vec::from_iter(ports.iter().copied());
        for run in ports.chunk_by(|port, next| next - port == 1) {
            match run {
                [first, .., last] => parts.push(range((*first, *last))),
                _ => single.extend_from_slice(run),
            }
        }
        if !single.is_empty() {
            parts.push(format!("{protocol}.dst == {}", constants(single)));
        }
        parts.join(" || ")
    }
}

/// The policies. They precede those that steer, and leave the packet to OVN-Kubernetes' routes.
#[must_use]
pub fn rows(view: NetworkView<'_>, node_ports: &NodePorts) -> Rows {
    let mut builder = RowsBuilder::marked(Owner::Network(view.name().clone()), [BESIDE]);
    let ports = ["tcp", "udp", "sctp"].map(|protocol| node_ports.matches(protocol));
    let (router, inport) = (view.cluster_router(), view.switch_router_port());
    for family in families(view) {
        let matches = format!(
            "inport == \"{inport}\" && {}.dst == {} && ({})",
            family.ovn_protocol(),
            constants(cluster_subnets(view, family)),
            ports.join(" || ")
        );
        let (key, columns) = policy(router.as_str(), priority::PROBES, matches, "allow");
        builder.put(key, columns);
    }
    builder.into_rows()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_in_the_configured_range_does_not_change_the_match() {
        let expected = "30000 <= tcp.dst <= 32767 || 20000 <= tcp.dst <= 22767 || tcp.dst == {80}";
        for allocated in [[80].into(), [80, 21_000].into()] {
            let ports = NodePorts::Allocated(allocated).with_range(Some((20_000, 22_767)));
            assert_eq!(ports.matches("tcp"), expected);
        }
    }
}
