//! Reads the addresses in a DNS response. No I/O.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, PacketFlag, RCODE};

pub(super) const PORT: u16 = 53;
const MAX_ALIASES: usize = 16;
/// The header's counts of authority and additional records.
const LATER_SECTIONS: std::ops::Range<usize> = 8..12;

/// A domain name in lowercase, without the final dot.
pub(super) type Domain = Arc<str>;

#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Answer {
    /// The question, and the CNAME targets that it leads to.
    pub(super) names: Vec<Domain>,
    /// The TTL of the CNAME record of each name but the last.
    pub(super) alias_ttls: Vec<Duration>,
    /// The addresses of the last name, in ascending order. Other records do not count.
    pub(super) addresses: Vec<IpAddr>,
    /// Their longest TTL.
    pub(super) ttl: Duration,
}

/// Escapes the bytes that host names lack. A dot within a label would make the name look like another domain's.
fn text(name: &Name<'_>) -> Domain {
    let mut text = String::new();
    for label in name.as_bytes() {
        text.extend((!text.is_empty()).then_some('.'));
        for byte in label {
            if byte.is_ascii_alphanumeric() || b"-_".contains(byte) {
                text.push(byte.to_ascii_lowercase().into());
            } else {
                text.push('%');
                text.extend(
                    [byte >> 4, byte & 15]
                        .map(|digit| char::from_digit(digit.into(), 16))
                        .into_iter()
                        .flatten(),
                );
            }
        }
    }
    text.into()
}

impl Answer {
    pub(super) fn parse(message: &[u8]) -> Option<Self> {
        // The parser rejects the whole message for one record that it cannot read, such as a signature.
        let mut message = message.to_vec();
        message.get_mut(LATER_SECTIONS)?.fill(0);
        let packet = Packet::parse(&message).ok().filter(|packet| {
            packet.has_flags(PacketFlag::RESPONSE)
                && matches!(packet.rcode(), RCODE::NoError | RCODE::NameError)
        })?;
        let [question] = packet.questions.as_slice() else {
            return None;
        };
        let records = packet
            .answers
            .iter()
            .filter(|record| record.class == CLASS::IN);
        let records = Vec::from_iter(records.map(|record| (text(&record.name), record)));
        let (mut answer, mut name) = (Self::default(), text(&question.qname));
        loop {
            let mut next = None;
            for (_, record) in records.iter().filter(|(owner, _)| *owner == name) {
                let ttl = Duration::from_secs(record.ttl.into());
                if let RData::CNAME(alias) = &record.rdata {
                    next = Some((text(&alias.0), ttl));
                } else if let Some(address) = address(&record.rdata) {
                    answer.addresses.push(address);
                    answer.ttl = answer.ttl.max(ttl);
                }
            }
            answer.names.push(name);
            let may_continue = answer.addresses.is_empty() && answer.names.len() <= MAX_ALIASES;
            let Some((alias, ttl)) = next.filter(|_| may_continue) else {
                answer.addresses.sort_unstable();
                return Some(answer);
            };
            answer.alias_ttls.push(ttl);
            name = alias;
        }
    }
}

fn address(data: &RData<'_>) -> Option<IpAddr> {
    if let RData::A(v4) = data {
        return Some(Ipv4Addr::from_bits(v4.address).into());
    }
    let RData::AAAA(v6) = data else { return None };
    Some(Ipv6Addr::from_bits(v6.address).to_canonical())
}
