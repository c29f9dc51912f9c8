//! Addresses on `lo` that expire unless they are renewed.

use std::io;
use std::net::IpAddr;

use model::Family;
use netlink_packet_route::address::{AddressAttribute, AddressFlags, AddressScope, CacheInfo};

use crate::write::{DEADLINE, is_gone};

const LOOPBACK: u32 = 1;

/// Adds or renews the address for this many seconds, or removes it if that is `None`.
///
/// # Errors
/// If the kernel refuses.
pub async fn lease(address: IpAddr, seconds: Option<u32>) -> io::Result<()> {
    let (connection, handle, _) = rtnetlink::new_connection()?;
    let task = tokio::spawn(connection);
    let mut add = handle
        .address()
        .add(LOOPBACK, address, Family::of(address).host_len())
        .replace();
    let request = async {
        let message = add.message_mut();
        message
            .attributes
            .retain(|attribute| !matches!(attribute, AddressAttribute::Broadcast(_)));
        let Some(seconds) = seconds else {
            return handle.address().del(message.clone()).execute().await;
        };
        // The host must not choose it as a source: IPv4 goes by the scope, and IPv6 by the preferred lifetime of 0.
        message.header.scope = AddressScope::Host;
        let mut lifetimes = CacheInfo::default();
        lifetimes.ifa_valid = seconds;
        message.attributes.extend([
            AddressAttribute::CacheInfo(lifetimes),
            AddressAttribute::Flags(AddressFlags::Nodad),
        ]);
        add.execute().await
    };
    let result = tokio::time::timeout(DEADLINE, request).await;
    task.abort();
    match result? {
        Err(rtnetlink::Error::NetlinkError(error))
            if seconds.is_none() && is_gone(&error.to_io()) =>
        {
            Ok(())
        }
        result => result.map_err(io::Error::other),
    }
}
