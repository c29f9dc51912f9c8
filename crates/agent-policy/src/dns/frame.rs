//! Prepares a captured Ethernet frame for a packet socket. No I/O.

use etherparse::{IpHeaders, NetHeaders, PacketBuilder, PacketHeaders, TransportHeader};

/// With all headers, it fits into the smallest MTU of a pod network.
const SEGMENT: usize = 448;

/// The capture loses the offload state, so checksums may be incomplete, and a TCP segment may exceed the MTU. Conntrack has
/// already dropped packets with a wrong checksum. Fragments have no offloads, and stay unchanged.
pub(super) fn without_offloads(frame: Vec<u8>) -> Vec<Vec<u8>> {
    rebuild(&frame).unwrap_or_else(|| vec![frame])
}

fn rebuild(frame: &[u8]) -> Option<Vec<Vec<u8>>> {
    let packet = PacketHeaders::from_ethernet_slice(frame).ok()?;
    let (link, payload) = (packet.link?.ethernet2()?, packet.payload.slice());
    let ip = match packet.net? {
        NetHeaders::Ipv4(header, extensions) => IpHeaders::Ipv4(header, extensions),
        NetHeaders::Ipv6(header, extensions) => IpHeaders::Ipv6(header, extensions),
        NetHeaders::Arp(_) => return None,
    };
    let builder = || PacketBuilder::ethernet2(link.source, link.destination).ip(ip.clone());
    if let Some(TransportHeader::Udp(udp)) = &packet.transport {
        let mut bytes = Vec::new();
        builder()
            .udp(udp.source_port, udp.destination_port)
            .write(&mut bytes, payload)
            .ok()?;
        return Some(vec![bytes]);
    }
    let tcp = packet.transport?.tcp()?;
    let segments = (0..payload.len().max(1)).step_by(SEGMENT).map(|start| {
        let (mut header, mut bytes, end) =
            (tcp.clone(), Vec::new(), payload.len().min(start + SEGMENT));
        let offset = u32::try_from(start).ok()? + u32::from(tcp.syn && start > 0);
        header.sequence_number = tcp.sequence_number.wrapping_add(offset);
        header.syn &= start == 0;
        header.fin &= end == payload.len();
        builder()
            .tcp_header(header)
            .write(&mut bytes, payload.get(start..end)?)
            .ok()?;
        Some(bytes)
    });
    segments.collect()
}
