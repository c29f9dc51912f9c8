//! Echo requests and replies as bytes.
//! In: a size. Out: a message with random identifier, sequence number and payload; whether another one is its answer.
//! Invariant: whatever bytes come, nothing panics. Not here: sockets.

use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;

use etherparse::{
    IcmpEchoHeader, Icmpv4Header, Icmpv4Type, Icmpv6Header, Icmpv6Type, Ipv4Header, Ipv6Header,
};

use super::socket::Kind;

/// Length of the message's own header, bytes.
const HEADER: usize = 8;

/// A request.
#[derive(Debug)]
pub(super) struct Request {
    bytes: Vec<u8>,
    size: u32,
    echo: IcmpEchoHeader,
    is_ipv4: bool,
}

impl Request {
    /// One whose IP packet has so many bytes; `None` where there is no such packet.
    pub(super) fn new(to: IpAddr, size: u32) -> Option<Self> {
        let is_ipv4 = to.is_ipv4();
        let ip = if is_ipv4 {
            Ipv4Header::MIN_LEN
        } else {
            Ipv6Header::LEN
        };
        let length = usize::from(u16::try_from(size).ok()?).checked_sub(ip + HEADER)?;
        let random = RandomState::new();
        let [i1, i2, s1, s2, ..] = random.hash_one(1_u8).to_be_bytes();
        let echo = IcmpEchoHeader::from_bytes([i1, i2, s1, s2]);
        let mut payload = vec![0; length];
        *payload.first_chunk_mut()? = random.hash_one(2_u8).to_be_bytes();
        let mut bytes = if is_ipv4 {
            Icmpv4Header::with_checksum(Icmpv4Type::EchoRequest(echo), &payload)
                .to_bytes()
                .to_vec()
        } else {
            // The kernel computes the checksum of ICMPv6.
            Icmpv6Header::new(Icmpv6Type::EchoRequest(echo))
                .to_bytes()
                .to_vec()
        };
        bytes.extend(payload);
        Some(Self {
            bytes,
            size,
            echo,
            is_ipv4,
        })
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Bytes of the IP packet.
    pub(super) fn size(&self) -> u32 {
        self.size
    }

    /// Bytes that its answer may need, and one more, by which a longer one is told.
    pub(super) fn answer_len(&self) -> usize {
        self.bytes.len() + Ipv4Header::MAX_LEN + 1
    }

    /// Whether these bytes, as a socket of this kind gives them, are its answer.
    pub(super) fn is_answered_by(&self, received: &[u8], kind: Kind) -> bool {
        self.reply(received, kind).is_some_and(|(echo, payload)| {
            // A ping socket's identifier is the kernel's, which gives it no other one's answers.
            (kind == Kind::Ping || echo.id == self.echo.id)
                && echo.seq == self.echo.seq
                && Some(payload) == self.bytes.get(HEADER..)
        })
    }

    fn reply<'a>(&self, mut received: &'a [u8], kind: Kind) -> Option<(IcmpEchoHeader, &'a [u8])> {
        if !self.is_ipv4 {
            let (header, payload) = Icmpv6Header::from_slice(received).ok()?;
            let Icmpv6Type::EchoReply(echo) = header.icmp_type else {
                return None;
            };
            return Some((echo, payload));
        }
        // A raw IPv4 socket also returns the IP header.
        if kind == Kind::Raw {
            received = Ipv4Header::from_slice(received).ok()?.1;
        }
        let (header, payload) = Icmpv4Header::from_slice(received).ok()?;
        let Icmpv4Type::EchoReply(echo) = header.icmp_type else {
            return None;
        };
        Some((echo, payload))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn v4() -> IpAddr {
        "192.0.2.1".parse().unwrap()
    }

    fn answer_to(request: &Request) -> Vec<u8> {
        let mut bytes = request.bytes().to_vec();
        bytes[0] = if request.is_ipv4 { 0 } else { 129 };
        bytes
    }

    #[test]
    fn a_request_has_the_size_that_was_asked_for() {
        let request = Request::new(v4(), 9000).unwrap();
        assert_eq!(request.bytes().len(), 9000 - 20);
        let sum = etherparse::checksum::Sum16BitWords::new().add_slice(request.bytes());
        assert_eq!(sum.ones_complement(), 0, "summed up with itself");
        let request = Request::new("2001:db8::1".parse().unwrap(), 1280).unwrap();
        assert_eq!(request.bytes().len(), 1280 - 40);
        assert!(request.is_answered_by(&answer_to(&request), Kind::Raw));
        assert!(!request.is_answered_by(request.bytes(), Kind::Raw));
        for none in [0, 35, 65_536, u32::MAX] {
            assert!(Request::new(v4(), none).is_none(), "{none}");
        }
    }

    #[test]
    fn only_its_own_answer_is_one() {
        let request = Request::new(v4(), 100).unwrap();
        let answer = answer_to(&request);
        assert!(request.is_answered_by(&answer, Kind::Ping));
        // The request itself, and another one's answer.
        assert!(!request.is_answered_by(request.bytes(), Kind::Ping));
        let other = answer_to(&Request::new(v4(), 100).unwrap());
        assert!(!request.is_answered_by(&other, Kind::Ping));
        for at in [0, 1, 6, 7, 8, 15, 79] {
            let mut wrong = answer.clone();
            wrong[at] ^= 1;
            assert!(!request.is_answered_by(&wrong, Kind::Ping), "byte {at}");
        }
        for length in 0..answer.len() {
            assert!(!request.is_answered_by(&answer[..length], Kind::Ping));
        }
        assert!(!request.is_answered_by(&[&answer[..], &[0]].concat(), Kind::Ping));
        // The kernel changes a ping socket's identifier, and nobody that of a raw one.
        let mut renamed = answer.clone();
        renamed[4] ^= 1;
        assert!(request.is_answered_by(&renamed, Kind::Ping));
        let header = [&[0x46][..], &[0; 23]].concat();
        let whole = |message: &[u8]| [&header, message].concat();
        assert!(request.is_answered_by(&whole(&answer), Kind::Raw));
        assert!(!request.is_answered_by(&whole(&renamed), Kind::Raw));
        for length in 0..24 {
            assert!(!request.is_answered_by(&whole(&answer)[..length], Kind::Raw));
        }
    }
}
