//! CHECK: compares a pod's interfaces, addresses and routes with its attachment and with the result of ADD.

use std::net::IpAddr;

use cni_protocol::{Attachment, Code, Failure, Interface};
use netlink_packet_core::{NLM_F_DUMP, Parseable};
use netlink_packet_route::route::RouteMessage;
use nix::ifaddrs::{InterfaceAddress, getifaddrs};
use nix::libc::RTM_GETROUTE;
use nix::net::if_::{InterfaceFlags, if_nametoindex};
use serde_json::{Value, json};

use crate::call::Call;
use crate::netlink::bytes;
use crate::veth::{self, Namespaces, failed};

/// Reports the first difference. A later plugin may replace routes, so only those still in `prevResult` are required.
pub(crate) fn check(
    call: &Call,
    namespaces: &Namespaces,
    attachment: &Attachment,
) -> Result<(), Failure> {
    let Some(previous) = &call.previous else {
        let message = "CHECK requires prevResult";
        return Err(Failure::new(Code::INVALID_CONFIGURATION, message));
    };
    let listed = |key: &str| previous.get(key).and_then(Value::as_array);
    let (ips, routes) = (listed("ips"), listed("routes"));
    namespaces.in_pod(|| {
        let installed = installed_routes()?;
        for interface in &attachment.interfaces {
            let index = check_interface(interface)?;
            for own in &interface.addresses {
                let is_own = |ip: &Value| ip.get("address") == Some(&json!(own.address));
                if !ips.is_some_and(|ips| ips.iter().any(is_own)) {
                    return Err(damaged(format!("prevResult lacks {}", own.address)));
                }
            }
            for route in &interface.routes {
                let wanted = veth::route(index, route);
                let is_listed = routes.is_some_and(|routes| routes.contains(&json!(route)));
                if is_listed && !installed.iter().any(|found| includes(found, &wanted)) {
                    let (dst, gw) = (route.dst, route.gw);
                    return Err(damaged(format!("the pod has no route to {dst} via {gw}")));
                }
            }
        }
        Ok(())
    })
}

/// Returns the interface's index.
fn check_interface(interface: &Interface) -> Result<u32, Failure> {
    let name = interface.name.as_str();
    let index = if_nametoindex(name);
    let index = index.map_err(|_| damaged(format!("the pod has no interface {name}")))?;
    let entries = getifaddrs().map_err(failed("list the pod's addresses"))?;
    let entries: Vec<_> = entries.filter(|e| e.interface_name == name).collect();
    let is_up = |entry: &InterfaceAddress| entry.flags.contains(InterfaceFlags::IFF_UP);
    if !entries.iter().any(is_up) {
        return Err(damaged(format!("{name} is down")));
    }
    let mac = |entry: &InterfaceAddress| entry.address?.as_link_addr()?.addr();
    if entries.iter().find_map(mac) != Some(interface.mac) {
        return Err(damaged(format!("the MAC address of {name} was changed")));
    }
    let ips: Vec<IpAddr> = entries.iter().filter_map(ip).collect();
    let mut wanted = interface.addresses.iter().map(|own| own.address);
    match wanted.find(|address| !ips.contains(&address.addr())) {
        Some(address) => Err(damaged(format!("{name} lacks the address {address}"))),
        None => Ok(index),
    }
}

fn ip(entry: &InterfaceAddress) -> Option<IpAddr> {
    let address = entry.address?;
    let v4 = address.as_sockaddr_in().map(|v4| v4.ip().into());
    v4.or_else(|| address.as_sockaddr_in6().map(|v6| v6.ip().into()))
}

fn installed_routes() -> Result<Vec<RouteMessage>, Failure> {
    let request = bytes(&RouteMessage::default());
    let replies = veth::rtnetlink()?.request(RTM_GETROUTE, NLM_F_DUMP, &request);
    let replies = replies.map_err(failed("list the pod's routes"))?;
    // A route that the library cannot decode is not one of the plugin's.
    let parse = |reply: &Vec<u8>| RouteMessage::parse(reply.as_slice()).ok();
    Ok(replies.iter().filter_map(parse).collect())
}

fn includes(found: &RouteMessage, wanted: &RouteMessage) -> bool {
    let mut attributes = wanted.attributes.iter();
    found.header.destination_prefix_length == wanted.header.destination_prefix_length
        && attributes.all(|attribute| found.attributes.contains(attribute))
}

fn damaged(message: String) -> Failure {
    Failure::new(Code::DAMAGED, message)
}
