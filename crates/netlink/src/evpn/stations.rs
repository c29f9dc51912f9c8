//! The static FDB and neighbor entries from which FRR makes a MAC-VRF's type 2 routes.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;

use futures::{TryStreamExt, future};
use model::Mac;
use model::evpn::Device;
use netlink_packet_route::AddressFamily;
use netlink_packet_route::neighbour::{
    NeighbourAddress, NeighbourAttribute, NeighbourFlags, NeighbourMessage, NeighbourState,
};

use super::{Kernel, request};

/// The MAC addresses on this node, each with its IP addresses.
pub type Stations = BTreeMap<Mac, Vec<IpAddr>>;

/// An FDB entry has no IP address.
type Entry = (Option<IpAddr>, Mac);

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "only three attributes matter"
)]
fn entry(message: &NeighbourMessage) -> Option<Entry> {
    let (mut ip, mut mac) = (None, None);
    for attribute in &message.attributes {
        match attribute {
            NeighbourAttribute::Destination(NeighbourAddress::Inet(own)) => {
                ip = Some((*own).into())
            }
            NeighbourAttribute::Destination(NeighbourAddress::Inet6(own)) => {
                ip = Some((*own).into())
            }
            NeighbourAttribute::LinkLayerAddress(bytes) => {
                mac = bytes.as_slice().try_into().ok().map(Mac)
            }
            // The kernel adds and deletes the copy for the default VLAN itself.
            NeighbourAttribute::Vlan(_) => return None,
            _ => {}
        }
    }
    Some((ip, mac?))
}

impl Kernel {
    /// Makes these the only local stations of the network with this ID.
    ///
    /// # Errors
    /// If a device is missing, or the kernel refuses a request.
    pub async fn set_stations(&self, id: u16, stations: &Stations) -> io::Result<()> {
        let (bridge, port) = (
            self.link(&Device::MacBridge.name(id))?,
            self.link(&Device::MacPort.name(id))?,
        );
        let mut missing: BTreeSet<Entry> = stations
            .iter()
            .flat_map(|(mac, ips)| {
                ips.iter()
                    .copied()
                    .map(Some)
                    .chain([None])
                    .map(|ip| (ip, *mac))
            })
            .collect();
        let neighbors = self.handle.neighbours();
        for (family, link, state) in [
            (AddressFamily::Unspec, &bridge, NeighbourState::Permanent),
            (AddressFamily::Bridge, &port, NeighbourState::Noarp),
        ] {
            let is_own = |found: &NeighbourMessage| {
                future::ready((found.header.ifindex, found.header.state) == (link.index, state))
            };
            let dump = neighbors
                .get()
                .set_address_family(family)
                .execute()
                .try_filter(is_own);
            for mut found in request(&link.name, dump.try_collect::<Vec<_>>()).await? {
                if entry(&found).is_some_and(|entry| !missing.remove(&entry)) {
                    found.attributes.retain(|attribute| {
                        matches!(
                            attribute,
                            NeighbourAttribute::Destination(_)
                                | NeighbourAttribute::LinkLayerAddress(_)
                        )
                    });
                    request(&link.name, neighbors.del(found).execute()).await?;
                }
            }
        }
        for (ip, mac) in missing {
            let add = match ip {
                Some(ip) => neighbors.add(bridge.index, ip).link_layer_address(&mac.0),
                None => neighbors
                    .add_bridge(port.index, &mac.0)
                    .state(NeighbourState::Noarp)
                    .flags(NeighbourFlags::Controller),
            };
            request(&bridge.name, add.replace().execute()).await?;
        }
        Ok(())
    }
}
