//! The FDB entries that copy a MAC-VRF's broadcasts to remote VTEPs.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::Ipv4Addr;

use futures::{TryStreamExt, future};
use model::Mac;
use model::evpn::Device;
use netlink_packet_route::AddressFamily;
use netlink_packet_route::neighbour::{
    NeighbourAddress, NeighbourAttribute, NeighbourFlags, NeighbourMessage, NeighbourState,
};
use rtnetlink::LinkUnspec;

use super::{Kernel, request};

/// The address of all flood entries.
const ZERO: Mac = Mac([0; 6]);

/// The device's index and the VTEP, if this is a flood entry.
fn flood_entry(message: &NeighbourMessage) -> Option<(u32, Ipv4Addr)> {
    let attributes = || message.attributes.iter();
    attributes()
        .find(|a| matches!(a, NeighbourAttribute::LinkLayerAddress(mac) if *mac == ZERO.0))?;
    let vtep = attributes().find_map(|attribute| {
        if let NeighbourAttribute::Destination(NeighbourAddress::Other(bytes)) = attribute {
            <[u8; 4]>::try_from(bytes.as_slice()).ok()
        } else {
            None
        }
    })?;
    Some((message.header.ifindex, vtep.into()))
}

impl Kernel {
    /// The VTEPs that each MAC-VRF floods to, by the network's ID.
    ///
    /// # Errors
    /// If the kernel refuses the request.
    pub async fn flood_lists(&self) -> io::Result<BTreeMap<u16, BTreeSet<Ipv4Addr>>> {
        let ids = BTreeMap::from_iter(self.links.iter().filter_map(|link| {
            let (kind, id) = Device::parse(&link.name)?;
            (kind == Device::MacVxlan).then_some((link.index, id))
        }));
        let dump = self.handle.neighbours().get();
        let dump = dump.set_address_family(AddressFamily::Bridge).execute();
        let lists = dump.try_fold(BTreeMap::<u16, BTreeSet<_>>::new(), |mut lists, found| {
            if let Some((index, vtep)) = flood_entry(&found)
                && let Some(id) = ids.get(&index)
            {
                lists.entry(*id).or_default().insert(vtep);
            }
            future::ok(lists)
        });
        request(Device::MacVxlan.prefix(), lists).await
    }

    /// Removes VTEPs from the flood list of the network with this ID. This briefly interrupts the MAC-VRF's traffic.
    ///
    /// zebra 10.7 adopts its predecessor's entries, and restores any that another program deletes. It forgets them only when the
    /// device goes down. bgpd then installs the current ones again.
    ///
    /// # Errors
    /// If the device is missing, or the kernel refuses a request.
    pub async fn stop_flooding(&self, id: u16, vteps: &BTreeSet<Ipv4Addr>) -> io::Result<()> {
        let link = self.link(&Device::MacVxlan.name(id))?;
        self.set_down(&link).await?;
        let mut result = Ok(());
        for vtep in vteps {
            let mut entry = NeighbourMessage::default();
            entry.header.family = AddressFamily::Bridge;
            entry.header.ifindex = link.index;
            entry.header.state = NeighbourState::Permanent;
            entry.header.flags = NeighbourFlags::Own;
            entry.attributes = vec![
                NeighbourAttribute::LinkLayerAddress(ZERO.0.to_vec()),
                NeighbourAttribute::Destination(NeighbourAddress::Inet(*vtep)),
            ];
            let delete = async {
                match self.handle.neighbours().del(entry).execute().await {
                    // zebra has already deleted it.
                    Err(rtnetlink::Error::NetlinkError(error))
                        if error.to_io().kind() == io::ErrorKind::NotFound =>
                    {
                        Ok(())
                    }
                    other => other,
                }
            };
            result = result.and(request(&link.name, delete).await);
        }
        // Only `ensure` may enable a device, because it checks the VRF first.
        if link.up {
            let up = LinkUnspec::new_with_index(link.index).up().build();
            request(&link.name, self.handle.link().set(up).execute()).await?;
        }
        result
    }
}
