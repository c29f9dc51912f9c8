//! Neighbor entries for addresses that answer neither ARP nor neighbor discovery.
//! In: an interface, an address and a MAC address. Out: a changed neighbor table.
//! Invariant: an entry is never permanent, so it expires unless the caller sets it again.
//! Not here: which entries are needed.

use std::io;
use std::net::IpAddr;

use model::Mac;
use netlink_packet_route::neighbour::NeighbourState;

use crate::write::DEADLINE;

/// Adds or renews an entry.
///
/// # Errors
/// If the kernel rejects it, or does not reply.
pub async fn renew(interface: u32, address: IpAddr, mac: Mac) -> io::Result<()> {
    let (connection, handle, _) = rtnetlink::new_connection()?;
    let task = tokio::spawn(connection);
    let request = handle.neighbours().add(interface, address);
    let request = request.link_layer_address(&mac.0).replace();
    let request = request.state(NeighbourState::Reachable);
    let result = tokio::time::timeout(DEADLINE, request.execute()).await;
    task.abort();
    result?.map_err(io::Error::other)
}
