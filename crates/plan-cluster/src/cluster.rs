//! The input of the cluster's planners.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};

use model::NetworkName;
use model::evpn::Evpn;
use model::originated::Options;
use model::transport::NetworkTransport;
use model::user_network::ClusterUserDefinedNetwork;

use crate::vteps::Vteps;
use crate::world::World;

/// Everything that a plan may look at. A new input becomes a field here, because [`World`] cannot grow.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Cluster {
    /// The inputs that dereferencing also gives.
    pub world: World,
    /// The VTEPs, and the nodes' addresses in them.
    pub vteps: Vteps,
    /// The annotations of [`World::ras`], by name. An error names the invalid one.
    pub options: BTreeMap<String, Result<Options, String>>,
    /// The transports that [`World::cudns`] cannot express, by the object's name.
    pub(crate) transports: BTreeMap<String, NetworkTransport>,
}

impl Cluster {
    /// A cluster without VTEPs.
    #[must_use]
    pub fn new(world: World) -> Self {
        Self {
            world,
            ..Self::default()
        }
    }

    /// Adds a ClusterUserDefinedNetwork or UserDefinedNetwork.
    pub fn add_network(
        &mut self,
        key: String,
        object: ClusterUserDefinedNetwork,
        transport: NetworkTransport,
    ) {
        if transport != NetworkTransport::of(&object) {
            self.transports.insert(object.name.clone(), transport);
        }
        self.world.cudns.insert(key, object);
    }

    /// The transport of one of [`World::cudns`].
    #[must_use]
    pub fn transport(&self, object: &ClusterUserDefinedNetwork) -> NetworkTransport {
        let own = self.transports.get(&object.name).cloned();
        own.unwrap_or_else(|| NetworkTransport::of(object))
    }

    /// The settings of each EVPN network.
    #[must_use]
    pub fn evpn_networks(&self) -> BTreeMap<NetworkName, Evpn> {
        let all = self.cudns.values();
        all.filter_map(|cudn| Some((cudn.network_name(), self.transport(cudn).evpn()?.clone())))
            .collect()
    }

    /// The cluster after a change of its world.
    #[must_use]
    pub fn map(self, change: impl FnOnce(World) -> World) -> Self {
        Self {
            world: change(self.world),
            ..self
        }
    }

    pub(crate) fn stays_in_own_vrf(&self, network: &NetworkName) -> bool {
        let mut all = self.cudns.values();
        all.any(|cudn| self.transport(cudn).stays_in_own_vrf() && cudn.network_name() == *network)
    }
}

impl Deref for Cluster {
    type Target = World;

    fn deref(&self) -> &World {
        &self.world
    }
}

impl DerefMut for Cluster {
    fn deref_mut(&mut self) -> &mut World {
        &mut self.world
    }
}
