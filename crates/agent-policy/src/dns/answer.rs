//! Reads the addresses in a DNS response. No I/O.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, PacketFlag, RCODE};

pub(super) const PORT: u16 = 53;
const MAX_ALIASES: usize = 16;

#[derive(Debug, Default, PartialEq)]
pub(super) struct Answer {
    /// The question, and the CNAME targets that it leads to.
    pub(super) names: Vec<String>,
    /// The addresses of the last name. Other records do not count.
    pub(super) addresses: Vec<IpAddr>,
    /// Their longest TTL.
    pub(super) ttl: Duration,
}

/// `None` if a label contains a dot, which would make it look like another domain's.
fn text(name: &Name<'_>) -> Option<String> {
    let labels = Vec::from_iter(name.get_labels().iter().map(ToString::to_string));
    plan_policy::dns::normalize(&labels.join("."))
        .filter(|_| !labels.iter().any(|label| label.contains('.')))
}

impl Answer {
    pub(super) fn parse(message: &[u8]) -> Option<Self> {
        let packet = Packet::parse(message).ok().filter(|packet| {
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
        let records =
            Vec::from_iter(records.filter_map(|record| Some((text(&record.name)?, record))));
        let (mut answer, mut next) = (Self::default(), text(&question.qname));
        while let Some(name) = next
            .take()
            .filter(|_| answer.addresses.is_empty() && answer.names.len() <= MAX_ALIASES)
        {
            for (_, record) in records.iter().filter(|(owner, _)| *owner == name) {
                if let RData::CNAME(alias) = &record.rdata {
                    next = text(&alias.0);
                } else if let Some(address) = address(&record.rdata) {
                    answer.addresses.push(address);
                    answer.ttl = answer.ttl.max(Duration::from_secs(record.ttl.into()));
                }
            }
            answer.names.push(name);
        }
        Some(answer)
    }
}

fn address(data: &RData<'_>) -> Option<IpAddr> {
    if let RData::A(v4) = data {
        return Some(Ipv4Addr::from_bits(v4.address).into());
    }
    let RData::AAAA(v6) = data else { return None };
    Some(Ipv6Addr::from_bits(v6.address).to_canonical())
}
