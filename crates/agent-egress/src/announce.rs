//! Updates the neighbors' caches with gratuitous ARP and unsolicited neighbor advertisements.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddrV6};
use std::os::fd::AsRawFd;

use model::Mac;
use model::kernel::LinkFact;
use nix::ifaddrs::getifaddrs;
use socket2::{Domain, Protocol, Socket, Type};

/// Announces all addresses, and returns the first error. It blocks.
pub(crate) fn announce(addresses: &[(IpAddr, LinkFact)]) -> io::Result<()> {
    let mut result = Ok(());
    for (address, link) in addresses {
        result = result.and(match (*address, link.mac) {
            (IpAddr::V4(ip), Some(mac)) => arp(ip, mac, link.index),
            (IpAddr::V6(ip), Some(mac)) => advertise(ip, mac, link.index),
            (_, None) => Ok(()),
        });
    }
    result
}

/// RFC 5227, section 2.3.
fn arp(ip: Ipv4Addr, mac: Mac, interface: u32) -> io::Result<()> {
    // EtherType, Ethernet and IPv4 with their address lengths, and the operation.
    const REQUEST: [u8; 10] = [0x08, 0x06, 0, 1, 0x08, 0, 6, 4, 0, 1];
    let frame = [
        &[0xff; 6][..],
        &mac.0,
        &REQUEST,
        &mac.0,
        &ip.octets(),
        &[0; 6],
        &ip.octets(),
    ]
    .concat();
    let mut links = getifaddrs()?.filter_map(|found| found.address?.as_link_addr().copied());
    let link = links
        .find(|link| u32::try_from(link.ifindex()) == Ok(interface))
        .ok_or(nix::Error::ENODEV)?;
    let socket = Socket::new(Domain::PACKET, Type::RAW, None)?;
    nix::sys::socket::bind(socket.as_raw_fd(), &link)?;
    socket.send(&frame).map(drop)
}

/// RFC 4861, section 7.2.6. The kernel adds the checksum.
fn advertise(ip: Ipv6Addr, mac: Mac, interface: u32) -> io::Result<()> {
    const OVERRIDE: [u8; 8] = [136, 0, 0, 0, 0x20, 0, 0, 0];
    const TARGET_ADDRESS_OPTION: [u8; 2] = [2, 1];
    let message = [&OVERRIDE[..], &ip.octets(), &TARGET_ADDRESS_OPTION, &mac.0].concat();
    let socket = Socket::new(Domain::IPV6, Type::RAW, Some(Protocol::ICMPV6))?;
    socket.set_multicast_hops_v6(255)?;
    socket.set_multicast_loop_v6(false)?;
    let all_nodes = SocketAddrV6::new(Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1), 0, 0, interface);
    socket.send_to(&message, &all_nodes.into()).map(drop)
}
