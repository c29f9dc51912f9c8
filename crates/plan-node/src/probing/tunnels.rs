//! The probes of the tunnels of Geneve networks in build mode.
//!
//! All networks share one tunnel to each node, so one network is probed. A Layer 2 network cannot be that one, because its router
//! and its management port have the same addresses on every node.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::path::probe_target;
use model::{Family, NetworkName, NodeName};

use super::Port;
use crate::snapshot::{NetworkView, Snapshot};

/// Echo requests from a management port to the peers' cluster routers, which answer without their node-agents.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TunnelProbes {
    /// The network.
    pub network: NetworkName,
    /// Its management port.
    pub port: Port,
    /// The port's address.
    pub source: IpAddr,
    /// The address of this node's own cluster router.
    pub router: IpAddr,
    /// The address that answers for each other node. A single node has a plan too, so that its first peer counts as joining.
    pub peers: BTreeMap<NodeName, IpAddr>,
}

impl TunnelProbes {
    /// Selects the Layer 3 Geneve network with the most nodes, and then the lowest ID, so that all nodes select the same one.
    #[must_use]
    pub fn of(snapshot: &Snapshot, is_built: impl Fn(&NetworkName) -> bool) -> Option<Self> {
        let views = snapshot.here().map(|(_, view)| view);
        let mut views =
            Vec::from_iter(views.filter(|view| {
                view.is_overlay() && view.layer2().is_none() && is_built(view.name())
            }));
        views.sort_by_cached_key(|view| {
            let nodes = view.share.remote_subnets.iter().map(|(_, node)| node);
            (
                Reverse(BTreeSet::from_iter(nodes).len()),
                view.share.network.id,
            )
        });
        views
            .into_iter()
            .find_map(|view| Self::of_network(snapshot, view))
    }

    fn of_network(snapshot: &Snapshot, view: NetworkView<'_>) -> Option<Self> {
        // IPv4 sorts first.
        let source = view.management().iter().map(|own| own.ip).min()?;
        let remote = view.share.remote_subnets.iter().filter(|(subnet, node)| {
            subnet.family() == Family::of(source) && view.node.remotes.contains_key(node)
        });
        Some(Self {
            network: view.name().clone(),
            port: Port::of(snapshot, view)?,
            source,
            router: view.subnet_gateways().iter().map(|own| own.ip).min()?,
            peers: remote
                .filter_map(|(subnet, node)| Some((node.clone(), probe_target(*subnet)?)))
                .collect(),
        })
    }
}
