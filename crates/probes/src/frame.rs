//! Probes as Ethernet frames.
//! In: addresses and a size, or a captured frame. Out: an echo request, or the probe that a frame belongs to.
//! Invariant: no input makes it panic, and an IPv4 request forbids fragmentation.
//! Not here: sockets.

use std::net::IpAddr;

use etherparse::{IpHeaders, PacketBuilder, PacketBuilderStep};
use model::Mac;

/// The size of a small probe's IP packet, in bytes.
pub const SMALL: u16 = 64;

/// The TTL of a path's probe.
pub const TTL: u8 = 64;
/// The TTL of a probe that follows the pods' route, which the router policy for the host path's probes does not match. ECN and
/// DSCP cannot serve as the mark, because OVN 23.03 silently omits both from the flows of a match.
pub const PODS_TTL: u8 = 128;
/// The TTL of a probe that must take the tunnel.
pub const TUNNEL_TTL: u8 = 192;

const IPV4: u16 = 0x0800;
const IPV6: u16 = 0x86dd;
const ICMP: u8 = 1;
const ICMPV6: u8 = 58;
/// Header lengths in bytes.
const ETHERNET_HEADER: u16 = 14;
const IPV4_HEADER: u16 = 20;
const IPV6_HEADER: u16 = 40;

/// An echo request.
#[derive(Debug, Clone, Copy)]
pub struct Request {
    /// The sender's MAC and IP address.
    pub source: (Mac, IpAddr),
    /// The next hop's MAC address and the target's IP address.
    pub destination: (Mac, IpAddr),
    /// Marks this prober's frames for [`filter`]. It is sent in the ICMP sequence number field.
    pub identifier: u16,
    /// The probe's sequence number, which is the start of the payload. Its low bits are the ICMP identifier, so each probe is a new
    /// connection: no earlier conntrack entry decides its fate, and none is hit after it expired, which aborts ovs-vswitchd 3.1.
    pub sequence: u64,
    /// The size of the IP packet in bytes. It is raised to [`SMALL`].
    pub size: u16,
    /// The TTL or hop limit.
    pub ttl: u8,
}

impl Request {
    /// The frame, or `None` if the addresses are of different families.
    #[must_use]
    pub fn encode(&self) -> Option<Vec<u8>> {
        let sequence = self.sequence.to_be_bytes();
        let [.., high, low] = sequence;
        let id = u16::from_be_bytes([high, low]);
        let length = usize::from(self.size.max(SMALL)) + usize::from(ETHERNET_HEADER);
        let payload =
            |headers: usize| [&sequence[..], &vec![0; length - headers - sequence.len()]].concat();
        let mut frame = Vec::with_capacity(length);
        let written = if self.source.1.is_ipv4() {
            let icmp = self.headers()?.icmpv4_echo_request(id, self.identifier);
            let payload = payload(icmp.size(0));
            icmp.write_to_vec(&mut frame, &payload)
        } else {
            let icmp = self.headers()?.icmpv6_echo_request(id, self.identifier);
            let payload = payload(icmp.size(0));
            icmp.write_to_vec(&mut frame, &payload)
        };
        written.ok().map(|()| frame)
    }

    /// The Ethernet and IP headers. The builder sets IPv4's flag that forbids fragmentation.
    pub(crate) fn headers(&self) -> Option<PacketBuilderStep<IpHeaders>> {
        let link = PacketBuilder::ethernet2(self.source.0.0, self.destination.0.0);
        match (self.source.1, self.destination.1) {
            (IpAddr::V4(from), IpAddr::V4(to)) => {
                Some(link.ipv4(from.octets(), to.octets(), self.ttl))
            }
            (IpAddr::V6(from), IpAddr::V6(to)) => {
                Some(link.ipv6(from.octets(), to.octets(), self.ttl))
            }
            (IpAddr::V4(_), IpAddr::V6(_)) | (IpAddr::V6(_), IpAddr::V4(_)) => None,
        }
    }
}

/// A broadcast from which bridges learn `mac`. It is a RARP request (RFC 903), which needs no IP address and which hosts ignore.
#[must_use]
pub fn announcement(mac: Mac) -> Vec<u8> {
    // EtherType, Ethernet and IPv4 with their address lengths, and the operation.
    const REQUEST: [u8; 10] = [0x80, 0x35, 0, 1, 0x08, 0, 6, 4, 0, 3];
    let station = [&mac.0[..], &[0; 4]].concat();
    [&[0xff; 6][..], &mac.0, &REQUEST, &station, &station].concat()
}

/// A captured probe, with its sequence number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Echo {
    /// The request.
    Request(u64),
    /// The reply.
    Reply(u64),
}

/// Decodes a frame, which may be truncated after the sequence number.
#[must_use]
pub fn decode(frame: &[u8]) -> Option<Echo> {
    let (ether_type, packet) = frame.get(12..)?.split_first_chunk()?;
    let (header, request, reply) = match u16::from_be_bytes(*ether_type) {
        IPV4 if packet.get(9) == Some(&ICMP) => (IPV4_HEADER, 8, 0),
        IPV6 if packet.get(6) == Some(&ICMPV6) => (IPV6_HEADER, 128, 129),
        _ => return None,
    };
    let message = packet.get(usize::from(header)..)?;
    let sequence = u64::from_be_bytes(*message.get(8..)?.first_chunk()?);
    match *message.first()? {
        icmp_type if icmp_type == request => Some(Echo::Request(sequence)),
        icmp_type if icmp_type == reply => Some(Echo::Reply(sequence)),
        _ => None,
    }
}

/// A classic BPF program that accepts the start of ICMP messages with this identifier, as `(code, jt, jf, k)`.
#[must_use]
pub fn filter(identifier: u16) -> [(u16, u8, u8, u32); 13] {
    const LOAD_16: u16 = 0x28;
    const LOAD_8: u16 = 0x30;
    const JUMP: u16 = 0x05;
    const JUMP_IF_EQUAL: u16 = 0x15;
    const RETURN: u16 = 0x06;
    let ip = |offset: u16| u32::from(ETHERNET_HEADER + offset);
    [
        (LOAD_16, 0, 0, 12),
        (JUMP_IF_EQUAL, 0, 4, IPV4.into()),
        (LOAD_8, 0, 0, ip(9)),
        (JUMP_IF_EQUAL, 0, 8, ICMP.into()),
        (LOAD_16, 0, 0, ip(IPV4_HEADER + 6)),
        (JUMP, 0, 0, 4),
        (JUMP_IF_EQUAL, 0, 5, IPV6.into()),
        (LOAD_8, 0, 0, ip(6)),
        (JUMP_IF_EQUAL, 0, 3, ICMPV6.into()),
        (LOAD_16, 0, 0, ip(IPV6_HEADER + 6)),
        (JUMP_IF_EQUAL, 0, 1, identifier.into()),
        (RETURN, 0, 0, ip(SMALL)),
        (RETURN, 0, 0, 0),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(source: &str, destination: &str, size: u16) -> Option<Vec<u8>> {
        let request = Request {
            source: (Mac([2; 6]), source.parse().unwrap()),
            destination: (Mac([4; 6]), destination.parse().unwrap()),
            identifier: 7,
            sequence: u64::MAX - 1,
            size,
            ttl: PODS_TTL,
        };
        request.encode()
    }

    fn checksum(parts: &[&[u8]]) -> [u8; 2] {
        let sum = etherparse::checksum::Sum16BitWords::new().add_slice(&parts.concat());
        sum.ones_complement().to_ne_bytes()
    }

    #[test]
    fn the_icmp_identifier_follows_the_probes_sequence_number() {
        let v4 = frame("10.128.0.0", "10.128.1.1", 0).unwrap();
        assert_eq!(v4[38..42], [0xff, 0xfe, 0, 7]);
    }

    #[test]
    fn requests_have_the_given_size_and_valid_checksums() {
        let v4 = frame("10.128.0.0", "10.128.1.1", 1401).unwrap();
        assert_eq!(v4.len(), 14 + 1401);
        assert_eq!(v4[20], 0x40, "fragmentation is forbidden");
        assert_eq!(
            [checksum(&[&v4[14..34]]), checksum(&[&v4[34..]])],
            [[0; 2]; 2]
        );
        let v6 = frame("fd00::2", "fd00:0:0:1::1", 0).unwrap();
        assert_eq!(v6.len(), 14 + 64);
        assert_eq!([v4[22], v6[21]], [PODS_TTL; 2]);
        assert_eq!(checksum(&[&[0, 24, 0, 58], &v6[22..]]), [0; 2]);
        assert_eq!(frame("10.128.0.0", "fd00::1", 1400), None);
    }

    #[test]
    fn only_frames_that_contain_a_sequence_number_are_decoded() {
        for (source, destination, icmp, reply) in [
            ("10.0.0.2", "10.0.1.1", 34, 0),
            ("fd00::2", "fd01::1", 54, 129),
        ] {
            let mut frame = frame(source, destination, 1400).unwrap();
            assert_eq!(decode(&frame), Some(Echo::Request(u64::MAX - 1)));
            frame[icmp] = reply;
            assert_eq!(decode(&frame[..icmp + 16]), Some(Echo::Reply(u64::MAX - 1)));
            assert!((0..icmp + 16).all(|length| decode(&frame[..length]).is_none()));
            frame[icmp] = 3;
            assert_eq!(decode(&frame), None);
        }
    }
}
