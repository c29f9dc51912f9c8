//! What follows from the transports that [`Network::transport`] cannot express.

use std::collections::BTreeMap;

use model::network::Advertised;
use model::transport::{Encapsulation, NetworkTransport};
use model::{Network, NetworkName};

use super::{Memory, NotYet};

/// Those transports, by network.
pub type Transports = BTreeMap<NetworkName, NetworkTransport>;

impl Memory {
    /// Sets them for the next snapshots.
    pub fn set_transports(&mut self, transports: Transports) {
        self.transports = transports;
    }

    pub(super) fn host_encapsulation(&self, network: &Network) -> Option<Encapsulation> {
        self.transports.get(&network.name)?.host_encapsulation()
    }

    /// Keeps networks out of the default VRF, even while no RouteAdvertisements selects them.
    pub(super) fn confine(&self, networks: &mut [Network]) {
        for network in networks {
            if self
                .transports
                .get(&network.name)
                .is_some_and(NetworkTransport::stays_in_own_vrf)
            {
                network.advertised = Advertised {
                    default_vrf: false,
                    own_vrf: true,
                };
            }
        }
    }

    pub(super) fn above_host_tunnel(
        &self,
        network: &Network,
        link_mtu: Option<u32>,
    ) -> Option<NotYet> {
        let headers = self.host_encapsulation(network)?;
        let (mtu, limit) = (network.mtu?, link_mtu?.saturating_sub(headers.overhead));
        let link = format!("{} on this node", headers.protocol);
        (mtu > limit).then(|| NotYet::MtuAboveLink(network.name.clone(), mtu, limit, link))
    }
}
