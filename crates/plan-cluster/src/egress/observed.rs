//! What the assignment needs to know beyond the [`crate::World`]: the nodes' reports, and the addresses that others have.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::NodeName;
use model::egress::Service;

/// The relevant part of a node's NodeRoutes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeReport {
    /// `None` from an older node-agent.
    pub addresses: Option<BTreeMap<IpAddr, Service>>,
    /// Why the node may not forward egress traffic.
    pub broken: Option<String>,
    /// Why it cannot set up another address.
    pub frozen: Option<String>,
    /// The nodes that its tunnels do not reach. `None` without probes.
    pub lost_peers: Option<BTreeSet<NodeName>>,
    /// The same on a Geneve network.
    pub lost_tunnels: Option<BTreeSet<NodeName>>,
    /// How many more are lost, but not named.
    pub unnamed_tunnels: usize,
    /// That network. A peer that reports another one may not have built it, and then cannot answer.
    pub probed_network: Option<model::NetworkName>,
    /// Whether it has lost all BGP routes to other nodes' pods.
    pub has_lost_routes: bool,
}

/// The state of the cluster.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Observed {
    /// The last report of each node.
    pub reports: BTreeMap<NodeName, NodeReport>,
    /// The nodes whose node-agent's heartbeat is stale.
    pub silent: BTreeSet<NodeName>,
    /// The same for frr-agent.
    pub silent_frr: BTreeSet<NodeName>,
    /// The working BGP sessions, by node and by the peer's address or interface. `None` if nothing reports sessions.
    pub sessions: Option<BTreeSet<(NodeName, String)>>,
    /// Addresses that something else has, each with a description such as "an address of the API server".
    pub taken: BTreeMap<IpAddr, String>,
    /// The same for addresses that any tenant can ask for. They do not displace an address that is already assigned.
    pub contested: BTreeMap<IpAddr, String>,
    /// Why those two are incomplete. No new address is assigned then.
    pub unlisted: Option<String>,
}

impl Observed {
    pub(super) fn service(&self, node: &NodeName, address: IpAddr) -> Option<&Service> {
        self.reports.get(node)?.addresses.as_ref()?.get(&address)
    }

    pub(super) fn holds(&self, node: &NodeName, address: IpAddr) -> bool {
        matches!(
            self.service(node, address),
            Some(Service::Served | Service::Contested(_))
        )
    }

    /// Describes a conflict that has appeared since the address was assigned.
    pub(super) fn later_conflict(&self, holder: &NodeName, address: IpAddr) -> Option<String> {
        if let Some(Service::Contested(why)) = self.service(holder, address) {
            return Some(format!("node {holder} holds {address}, but {why}"));
        }
        let what = self.contested.get(&address)?;
        Some(format!(
            "{address} is also {what}, which external clients may not reach"
        ))
    }

    /// Why no node may announce the address. `is_new`: it is not assigned yet.
    pub(super) fn conflict(&self, address: IpAddr, is_new: bool) -> Option<String> {
        let contested = self.contested.get(&address).filter(|_| is_new);
        if let Some(what) = self.taken.get(&address).or(contested) {
            return Some(format!("it is {what}"));
        }
        let mut current = self
            .reports
            .keys()
            .filter(|node| !self.silent.contains(*node));
        let found = current.find_map(|node| {
            let Service::InUse(why) = self.service(node, address)? else {
                return None;
            };
            Some(format!("node {node} reports that {why}"))
        });
        found.or_else(|| self.unlisted.clone().filter(|_| is_new))
    }
}
