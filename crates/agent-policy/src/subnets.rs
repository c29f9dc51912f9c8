//! The subnets of each network, including networks whose pods run although this process has not built them.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::address::ClusterSubnet;
use model::pod_addresses::PodAddresses;
use model::{Network, NetworkName, Prefix};
use plan_policy::Planner;
use pod_network::Networks;
use tokio::sync::watch;

/// The pod subnets of one network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Subnets {
    cluster: PodAddresses,
    node: Vec<Prefix>,
}

impl Subnets {
    /// Takes the network's ranges and this node's part of them.
    #[must_use]
    pub fn new(cluster: Vec<ClusterSubnet>, node: Vec<Prefix>) -> Self {
        let cluster = PodAddresses::new(cluster, &[]);
        Self { cluster, node }
    }

    /// Takes a network, which may leave some of its addresses to external hosts, and this node's part of it.
    #[must_use]
    pub fn of(network: &Network, node: Vec<Prefix>) -> Self {
        let cluster = PodAddresses::of(network);
        Self { cluster, node }
    }
}

/// The networks that are declared but not built.
pub type Unbuilt = BTreeMap<NetworkName, Subnets>;

/// The last known subnets of the networks in use.
pub(crate) struct Known {
    pub(crate) unbuilt: watch::Receiver<Option<Arc<Unbuilt>>>,
    subnets: BTreeMap<NetworkName, Subnets>,
    /// The values that they were last updated from.
    seen: Option<(Arc<Networks>, Arc<Unbuilt>)>,
}

impl Known {
    pub(crate) fn new(unbuilt: watch::Receiver<Option<Arc<Unbuilt>>>) -> Self {
        Self {
            unbuilt,
            subnets: BTreeMap::new(),
            seen: None,
        }
    }

    pub(crate) fn is_loaded(&self) -> bool {
        self.seen.is_some()
    }

    /// Passes the subnets to the planner if an input has changed.
    pub(crate) fn update(&mut self, networks: Option<Arc<Networks>>, planner: &mut Planner) {
        let Some((all, unbuilt)) = networks.zip(self.unbuilt.borrow_and_update().clone()) else {
            return;
        };
        if let Some(seen) = &self.seen
            && Arc::ptr_eq(&seen.0, &all)
            && Arc::ptr_eq(&seen.1, &unbuilt)
        {
            return;
        }
        self.subnets
            .retain(|name, _| name.is_default() || all.primary.values().any(|used| used == name));
        self.subnets.extend(Unbuilt::clone(&unbuilt));
        for (name, built) in &all.built {
            let subnets = Subnets::of(&built.network, built.subnets.clone());
            self.subnets.insert(name.clone(), subnets);
        }
        let (cluster, node) = self
            .subnets
            .iter()
            .map(|(name, own)| {
                let Subnets { cluster, node } = own.clone();
                ((name.clone(), cluster), (name.clone(), node))
            })
            .unzip();
        planner.set_pod_addresses(cluster);
        let local = crate::decode::local_addresses(&all.masquerade_subnets, node);
        planner.set_local_node(all.node.as_str(), local);
        self.seen = Some((all, unbuilt));
    }
}
