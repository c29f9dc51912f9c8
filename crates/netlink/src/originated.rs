//! Reads and writes the kernel routes that FRR redistributes. The calls block.

use std::io;

use model::Family;
use model::originated::PROTOCOL;
use model::route::{KernelRoute, RouteKind};
use netlink_packet_core::{Emitable, NLM_F_ACK, NLM_F_CREATE, NLM_F_REPLACE};
use netlink_packet_route::AddressFamily;
use netlink_packet_route::route::{RouteAttribute, RouteMessage, RouteScope, RouteType};
use netlink_sys::protocols::NETLINK_ROUTE;

use crate::conntrack::request;
use crate::dump;
use crate::message::{DEL_ROUTE, NEW_ROUTE};
use crate::write::is_gone;

/// The routes of all tables. An unreachable one has no path.
///
/// # Errors
/// If the kernel does not give the whole list.
pub fn read() -> io::Result<Vec<KernelRoute>> {
    let mut routes = dump::routes(None, PROTOCOL).map_err(io::Error::other)?;
    for route in routes.iter_mut().filter(|r| r.kind == RouteKind::Other) {
        route.paths.clear();
    }
    Ok(routes)
}

/// Adds a route, or replaces the one with the same destination and metric.
///
/// # Errors
/// If the kernel refuses.
pub fn add(route: &KernelRoute) -> io::Result<()> {
    send(NEW_ROUTE, NLM_F_CREATE | NLM_F_REPLACE, route)
}

/// Deletes a route, unless it is already gone.
///
/// # Errors
/// If the kernel refuses.
pub fn delete(route: &KernelRoute) -> io::Result<()> {
    send(DEL_ROUTE, 0, route).or_else(|error| if is_gone(&error) { Ok(()) } else { Err(error) })
}

fn send(kind: u16, flags: u16, route: &KernelRoute) -> io::Result<()> {
    let (mut message, path) = (RouteMessage::default(), route.paths.first());
    let header = &mut message.header;
    header.address_family = match route.prefix.family() {
        Family::V4 => AddressFamily::Inet,
        Family::V6 => AddressFamily::Inet6,
    };
    (header.destination_prefix_length, header.protocol) = (route.prefix.bits(), PROTOCOL.into());
    (header.kind, header.scope) = match path.map(|path| path.gateway) {
        None => (RouteType::Unreachable, RouteScope::Universe),
        Some(None) => (RouteType::Unicast, RouteScope::Link),
        Some(Some(_)) => (RouteType::Unicast, RouteScope::Universe),
    };
    message.attributes = vec![
        RouteAttribute::Table(route.table),
        RouteAttribute::Destination(route.prefix.network().into()),
        RouteAttribute::Priority(route.metric),
    ];
    if let Some(path) = path {
        let gateway = path.gateway.map(|ip| RouteAttribute::Gateway(ip.into()));
        let device = RouteAttribute::Oif(path.oif);
        message
            .attributes
            .extend(gateway.into_iter().chain([device]));
    }
    let mut bytes = vec![0; message.buffer_len()];
    message.emit(&mut bytes);
    let socket = dump::connect(NETLINK_ROUTE)?;
    request(&socket, kind, flags | NLM_F_ACK, &bytes, |_| ())
}
