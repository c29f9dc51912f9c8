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
    /// The match for these ports of one protocol.
    fn matches(&self, protocol: &str) -> String {
        let Self::Allocated(ports) = self else {
            return protocol.to_owned();
        };
        let (first, last) = DEFAULT_RANGE.into_inner();
        let range = format!("{first} <= {protocol}.dst <= {last}");
        if ports.is_empty() {
            return range;
        }
        format!("{range} || {protocol}.dst == {}", constants(ports))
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
