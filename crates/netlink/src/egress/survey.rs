//! Reads the links and routes that decide whether a node can serve an egress address.

use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;

use model::kernel::{LinkFact, PROTOCOL};
use model::route::{KernelRoute, MAIN_TABLE, PROTOCOL_BGP};
use nix::ifaddrs::getifaddrs;
use nix::net::if_::InterfaceFlags;

use super::EgressError;
use crate::dump;

/// The host's links and routes.
#[derive(Debug)]
#[non_exhaustive]
pub struct Survey {
    /// All links.
    pub links: Vec<LinkFact>,
    /// The indexes of those that are up and have a carrier.
    pub running: BTreeSet<u32>,
    /// The default routes of all tables, and the main table's other routes that are not from BGP. None is noverlay's.
    pub routes: Vec<KernelRoute>,
    /// The egress addresses that are configured.
    pub addresses: BTreeSet<IpAddr>,
}

/// Reads them.
///
/// # Errors
/// If the kernel cannot be read.
pub async fn survey() -> Result<Survey, EgressError> {
    tokio::task::spawn_blocking(read)
        .await
        .map_err(io::Error::other)?
}

fn read() -> Result<Survey, EgressError> {
    let links = dump::links()?;
    let running = getifaddrs()
        .map_err(io::Error::from)?
        .filter(|found| found.flags.contains(InterfaceFlags::IFF_RUNNING));
    let names = BTreeSet::from_iter(running.map(|found| found.interface_name));
    let addresses = dump::addresses()?
        .into_iter()
        .filter(|found| found.is_egress);
    Ok(Survey {
        running: links
            .iter()
            .filter(|link| names.contains(&link.name))
            .map(|link| link.index)
            .collect(),
        links,
        routes: dump::selected_routes(|found| {
            let is_static = found.route.table == MAIN_TABLE && found.protocol != PROTOCOL_BGP;
            found.protocol != PROTOCOL && (is_static || found.route.prefix.is_default())
        })?,
        addresses: addresses
            .filter_map(|found| Some(found.address?.ip))
            .collect(),
    })
}
