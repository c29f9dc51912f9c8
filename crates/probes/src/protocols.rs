//! Detects a filter that passes ICMP, and therefore the probes, but drops other pod traffic.
//!
//! OVN's routers answer only ICMP, so the receiver decides. A node sends a few UDP datagrams and then an echo request, and its
//! peer counts the requests that arrive alone. A peer with an older version sends neither.

use std::collections::BTreeMap;
use std::net::IpAddr;

use model::Prefix;
use model::path::{PodPath, probe_target};

use crate::frame::{self, Request, SMALL};

/// The first four bytes of the payload.
const MAGIC: u32 = 0x6e6f_7670;
/// The discard service.
const PORT: u16 = 9;
const UDP: u8 = 17;
/// Enough that random loss rarely takes all of them.
const DATAGRAMS: usize = 3;
/// This many lone requests, from any peers, are a fault.
const THRESHOLD: u32 = 3;

/// An address whose packets pass the peer's management port after all filters that pod traffic passes.
#[must_use]
pub fn destination(subnet: Prefix, path: PodPath) -> Option<IpAddr> {
    match path {
        PodPath::Host => probe_target(subnet),
        PodPath::Direct => path.probe_source(subnet),
    }
}

/// The frames of one round, with the addresses and TTL of `request`.
#[must_use]
pub fn frames(request: Request) -> Option<Vec<Vec<u8>>> {
    let sequence = u64::from(MAGIC) << 32 | request.sequence & 0xffff;
    let echo = Request {
        sequence,
        size: SMALL,
        ..request
    }
    .encode()?;
    // A new source port keeps an earlier conntrack entry from deciding.
    let [.., high, low] = sequence.to_be_bytes();
    let udp = request
        .headers()?
        .udp(u16::from_be_bytes([high | 0xc0, low]), PORT);
    // The headers of UDP and ICMP have the same length.
    let (payload, mut datagram) = (echo.get(udp.size(0)..)?, Vec::new());
    udp.write_to_vec(&mut datagram, payload).ok()?;
    let mut all = vec![datagram; DATAGRAMS];
    all.push(echo);
    Some(all)
}

fn last_word(address: IpAddr) -> u32 {
    match address {
        IpAddr::V4(address) => address.to_bits(),
        IpAddr::V6(address) => {
            let [.., a, b, c, d] = address.octets();
            u32::from_be_bytes([a, b, c, d])
        }
    }
}

/// Classic BPF instructions that accept these frames for a local subnet, to go before [`frame::filter`].
/// They check the source's host bits, so that a pod cannot fill the socket.
#[must_use]
pub fn filter(subnet: Prefix, path: PodPath) -> Option<Vec<(u16, u8, u8, u32)>> {
    const LOAD: u16 = 0x20;
    const AND: u16 = 0x54;
    const JUMP_IF_EQUAL: u16 = 0x15;
    const RETURN: u16 = 0x06;
    let (source, target, payload) = if subnet.network().is_ipv4() {
        (26, 30, 42)
    } else {
        (34, 50, 62)
    };
    let host_bits = subnet.family().host_len() - subnet.bits();
    let mask = !u32::MAX.checked_shl(host_bits.into()).unwrap_or(0);
    Some(vec![
        (LOAD, 0, 0, target),
        (JUMP_IF_EQUAL, 0, 6, last_word(destination(subnet, path)?)),
        (LOAD, 0, 0, payload),
        (JUMP_IF_EQUAL, 0, 4, MAGIC),
        (LOAD, 0, 0, source),
        (AND, 0, 0, mask),
        (
            JUMP_IF_EQUAL,
            0,
            1,
            last_word(path.probe_source(subnet)?) & mask,
        ),
        (RETURN, 0, 0, 14 + u32::from(SMALL)),
    ])
}

/// The source of a captured frame, and whether it is a datagram.
#[must_use]
pub fn decode(bytes: &[u8]) -> Option<(IpAddr, bool)> {
    let (source, protocol, payload): (IpAddr, _, _) = match bytes.get(12..14)? {
        [0x08, 0] => ((*bytes.get(26..)?.first_chunk::<4>()?).into(), 23, 42),
        [0x86, 0xdd] => ((*bytes.get(22..)?.first_chunk::<16>()?).into(), 20, 62),
        _ => return None,
    };
    let is_datagram = bytes.get(protocol) == Some(&UDP);
    let is_request = matches!(frame::decode(bytes), Some(frame::Echo::Request(_)));
    let is_ours = bytes.get(payload..)?.starts_with(&MAGIC.to_be_bytes());
    (is_ours && (is_datagram || is_request)).then_some((source, is_datagram))
}

/// For each peer's subnet, the number of requests since its last datagram. The first belongs to that datagram.
#[derive(Debug, Default)]
pub struct Arrivals(BTreeMap<Prefix, u32>);

impl Arrivals {
    /// Records a frame.
    pub fn record(&mut self, from: Prefix, is_datagram: bool) {
        let requests = self.0.entry(from).or_insert(1);
        *requests = if is_datagram {
            0
        } else {
            requests.saturating_add(1)
        };
    }

    /// Forgets the other subnets.
    pub fn retain(&mut self, keep: impl Fn(&Prefix) -> bool) {
        self.0.retain(|subnet, _| keep(subnet));
    }

    /// The subnets from which only ICMP arrives.
    #[must_use]
    pub fn filtered(&self) -> Vec<Prefix> {
        let lone = self.0.iter().filter(|(_, requests)| **requests > 1);
        let total: u32 = lone
            .clone()
            .map(|(_, requests)| THRESHOLD.min(requests - 1))
            .sum();
        lone.filter(|_| total >= THRESHOLD)
            .map(|(subnet, _)| *subnet)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use model::Mac;

    use super::*;

    #[test]
    fn three_lone_requests_are_a_fault_until_a_datagram_arrives() {
        for subnet in ["10.0.1.0/24", "fd00:1::/64"] {
            let subnet: Prefix = subnet.parse().unwrap();
            let end = (Mac([2; 6]), subnet.nth(2).unwrap());
            let request = Request {
                source: end,
                destination: end,
                identifier: 0,
                sequence: 7,
                size: 0,
                ttl: 64,
            };
            assert_eq!(decode(&request.encode().unwrap()), None);
            let (round, mut arrivals) = (frames(request).unwrap(), Arrivals::default());
            for (lost, faults) in [(0, 0), (3, 0), (2, 0), (3, 0), (3, 0), (3, 1), (0, 0)] {
                for frame in &round[lost..] {
                    let (source, is_datagram) = decode(frame).unwrap();
                    assert_eq!(source, end.1);
                    arrivals.record(subnet, is_datagram);
                }
                assert_eq!(arrivals.filtered().len(), faults);
            }
        }
    }
}
