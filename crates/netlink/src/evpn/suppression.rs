//! Keeps ARP and ND suppression off on the VXLAN devices. Version 0.3 turned it on.
//!
//! With suppression, a bridge pulls 64 bytes of every IPv6 packet into the buffer's linear part. That moves the segment boundaries
//! of an SCTP GSO packet, and the kernel then panics in `skb_segment`. Any pod can send such a packet.

use std::io;

use futures::TryStreamExt;
use model::kernel::LinkFact;
use netlink_packet_route::link::{
    InfoBridgePort, InfoPortData, LinkAttribute, LinkInfo, LinkMessage,
};
use rtnetlink::{Handle, LinkBridgePort};

use super::request;

fn is_on(link: &LinkMessage) -> bool {
    let has_flag = |info: &LinkInfo| {
        matches!(info, LinkInfo::PortData(InfoPortData::BridgePort(settings))
            if settings.contains(&InfoBridgePort::NeighSupress(true)))
    };
    link.attributes.iter().any(
        |attribute| matches!(attribute, LinkAttribute::LinkInfo(all) if all.iter().any(has_flag)),
    )
}

/// Reads before it writes, because every write causes a link notification.
pub(super) async fn turn_off(handle: &Handle, vxlan: &LinkFact) -> io::Result<()> {
    let found = handle.link().get().match_index(vxlan.index).execute();
    let found: Vec<LinkMessage> = request(&vxlan.name, found.try_collect()).await?;
    if !found.iter().any(is_on) {
        return Ok(());
    }
    let port = LinkBridgePort::new(vxlan.index).neigh_suppress(false);
    request(&vxlan.name, handle.link().set_port(port.build()).execute()).await
}
