//! How an EVPN network's share differs from that of other no-overlay networks.

use std::collections::BTreeSet;

use model::evpn::OVERHEAD;
use model::network::Advertised;
use model::{Network, NetworkName};

use super::{Memory, NotYet};

impl Memory {
    /// Sets the networks that use EVPN, for the next snapshots.
    pub fn set_evpn(&mut self, networks: BTreeSet<NetworkName>) {
        self.evpn = networks;
    }

    /// They never leave by the default VRF, even while no RouteAdvertisements selects them.
    pub(super) fn confine_evpn(&self, networks: &mut [Network]) {
        for network in networks
            .iter_mut()
            .filter(|network| self.evpn.contains(&network.name))
        {
            network.advertised = Advertised {
                default_vrf: false,
                own_vrf: true,
            };
        }
    }
}

pub(super) fn above_vxlan(network: &Network, link_mtu: Option<u32>) -> Option<NotYet> {
    let (mtu, limit) = (network.mtu?, link_mtu?.saturating_sub(OVERHEAD));
    (mtu > limit).then(|| {
        NotYet::MtuAboveLink(
            network.name.clone(),
            mtu,
            limit,
            "VXLAN on this node".to_owned(),
        )
    })
}
