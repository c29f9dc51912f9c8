//! The ARP and neighbor discovery messages for egress addresses, and the nftables rules that recognize them.
//!
//! Other hosts see ordinary probes and announcements. The claim is in fields that they ignore: an ARP request's target
//! hardware address and padding, and a Nonce option.

use std::net::IpAddr;
use std::time::Duration;

use model::kernel::LinkFact;
use model::{Family, Mac, NodeName, hash};

/// How long a former holder keeps silent after its successor's last claim.
pub(crate) const CLAIM_LIFETIME: Duration = Duration::from_secs(30);

/// A rank has this byte, and then 40 bits of a version.
const TAG: u8 = 0x6e;
const VERSIONS: u64 = (1 << 40) - 1;
/// EtherType, then Ethernet and IPv4 with their address lengths.
const ARP: [u8; 8] = [0x08, 0x06, 0, 1, 0x08, 0, 6, 4];
const SOLICITATION: u8 = 135;
const ADVERTISEMENT: u8 = 136;
/// The type and length of the option with a claim.
const NONCE: [u8; 2] = [14, 2];

/// A node's statement that one version of an EgressIP assigns the address to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Claim {
    rank: [u8; 6],
    node: [u8; 8],
}

impl Claim {
    /// `version` is the object's `resourceVersion`, which also grows if the object is recreated.
    #[must_use]
    pub fn new(version: &str, node: &NodeName) -> Self {
        let [.., a, b, c, d, e] = version.parse::<u64>().unwrap_or_default().to_be_bytes();
        Self {
            rank: [TAG, a, b, c, d, e],
            node: hash::fnv1a64(node.as_str()).to_be_bytes(),
        }
    }

    pub(crate) fn supersedes(self, other: Self) -> bool {
        self.node != other.node && self.rank > other.rank
    }

    pub(crate) fn is_of(self, node: &NodeName) -> bool {
        self.node == Self::new("", node).node
    }

    fn read(rank: [u8; 6], node: Option<[u8; 8]>) -> Option<Self> {
        // A unicast ARP request can have a MAC address that starts like a rank, but its padding is zero.
        let node = node.filter(|node| rank.starts_with(&[TAG]) && *node != [0; 8])?;
        Some(Self { rank, node })
    }
}

/// Another device has an address, or claims it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Heard {
    /// The address.
    pub address: IpAddr,
    /// The device.
    pub from: Mac,
    pub(crate) claim: Option<Claim>,
}

/// What a node sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Message {
    /// Asks who has the address, without changing any cache entry for it.
    Probe,
    /// Points the neighbors' caches to this node.
    Announcement,
}

impl Message {
    /// An Ethernet frame (RFC 5227), or an ICMPv6 message without its checksum (RFC 4861).
    #[must_use]
    pub fn encode(self, address: IpAddr, Mac(mac): Mac, claim: Option<Claim>) -> Vec<u8> {
        let (rank, node) = claim
            .map(|claim| (claim.rank, claim.node))
            .unwrap_or_default();
        match address {
            IpAddr::V4(ip) => {
                let sender = if self == Self::Probe {
                    [0; 4]
                } else {
                    ip.octets()
                };
                [
                    &[0xff; 6][..],
                    &mac,
                    &ARP,
                    &[0, 1],
                    &mac,
                    &sender,
                    &rank,
                    &ip.octets(),
                    &node,
                ]
                .concat()
            }
            IpAddr::V6(ip) => {
                const OVERRIDE: u8 = 0x20;
                let (kind, flags, option) = match self {
                    Self::Probe => (SOLICITATION, 0, 1),
                    Self::Announcement => (ADVERTISEMENT, OVERRIDE, 2),
                };
                let header = [kind, 0, 0, 0, flags, 0, 0, 0];
                [
                    &header[..],
                    &ip.octets(),
                    &NONCE,
                    &rank,
                    &node,
                    &[option, 1],
                    &mac,
                ]
                .concat()
            }
        }
    }
}

/// Reads what [`Message::encode`] writes, and the answers to it.
#[must_use]
pub fn decode(family: Family, bytes: &[u8]) -> Option<Heard> {
    match family {
        Family::V4 => decode_arp(bytes),
        Family::V6 => decode_discovery(bytes),
    }
}

fn field<const N: usize>(bytes: &[u8], offset: usize) -> Option<[u8; N]> {
    bytes.get(offset..)?.first_chunk().copied()
}

fn decode_arp(frame: &[u8]) -> Option<Heard> {
    field(frame, 12).filter(|header| *header == ARP)?;
    let (sender, target) = (field::<4>(frame, 28)?, field::<4>(frame, 38)?);
    let may_claim = field(frame, 20)? == [0, 1] && [[0; 4], target].contains(&sender);
    let claim = Claim::read(field(frame, 32)?, field(frame, 42)).filter(|_| may_claim);
    let address = IpAddr::from(claim.map_or(sender, |_| target));
    let from = Mac(field(frame, 22)?);
    (!address.is_unspecified()).then_some(Heard {
        address,
        from,
        claim,
    })
}

fn decode_discovery(message: &[u8]) -> Option<Heard> {
    let (mut options, mut from, mut claim) = (message.get(24..)?, None, None);
    while let Some(header @ [_, length]) = field(options, 0) {
        match header {
            [_, 0] => return None,
            [1 | 2, 1] => from = field(options, 2).map(Mac),
            NONCE => claim = Claim::read(field(options, 2)?, field(options, 8)),
            _ => {}
        }
        options = options.get(usize::from(length) * 8..)?;
    }
    let (kind, address, from) = (*message.first()?, field::<16>(message, 8)?.into(), from?);
    (kind == ADVERTISEMENT || kind == SOLICITATION && claim.is_some()).then_some(Heard {
        address,
        from,
        claim,
    })
}

/// The nftables family of the table for [`yield_rules`].
#[must_use]
pub fn table_family(family: Family) -> &'static str {
    match family {
        Family::V4 => "arp",
        Family::V6 => "ip6",
    }
}

/// Each address has a set, because nft 1.0 and 1.1 disagree about the type of a solicitation's target.
fn set_name(address: IpAddr) -> String {
    format!("moved-{address}-by-claim").replace(':', "_")
}

/// The set that has an element while another node claims the address.
#[must_use]
pub fn yield_set(address: IpAddr) -> String {
    let (name, seconds) = (set_name(address), CLAIM_LIFETIME.as_secs());
    format!(
        "set {name} {{ typeof meta protocol; flags dynamic,timeout; timeout {seconds}s; size 16; }}"
    )
}

/// The input and output rules by which the kernel stops answering after a newer claim, even if the node-agent is down.
///
/// The kernel would also use the address as the source of its own requests, which would point the router back to this node.
#[must_use]
pub fn yield_rules(
    address: IpAddr,
    claim: Claim,
    link: &LinkFact,
) -> (Vec<String>, Option<String>) {
    let own = claim
        .rank
        .iter()
        .fold(0, |rank, byte| rank << 8 | u64::from(*byte));
    let newer = |field| format!("{field} > {own:#x} {field} <= {:#x}", own | VERSIONS);
    // A saved ruleset with `iif` would not load before the link exists.
    let (name, set) = (model::nft::interface(&link.name), set_name(address));
    let (asks, claims, sends, source) = match address {
        IpAddr::V4(ip) => (
            format!("arp operation request arp daddr ip {ip}"),
            format!(
                "arp saddr ip {{ 0.0.0.0, {ip} }} meta pkttype broadcast {}",
                newer("@nh,144,48")
            ),
            "arp operation request",
            "arp saddr ip",
        ),
        IpAddr::V6(ip) => (
            format!("icmpv6 type {SOLICITATION} @th,64,128 {:#x}", ip.to_bits()),
            format!(
                "ip6 hoplimit 255 @th,192,16 {} {}",
                u16::from_be_bytes(NONCE),
                newer("@th,208,48")
            ),
            "icmpv6 type nd-neighbor-solicit",
            "ip6 saddr",
        ),
    };
    let input = vec![
        format!("iifname {name} {asks} {claims} update @{set} {{ meta protocol }}"),
        format!("{asks} meta protocol @{set} drop"),
    ];
    let node = link
        .addresses
        .iter()
        .find(|own| own.ip != address && own.subnet().contains_ip(address));
    (
        input,
        node.map(|node| format!("{sends} {source} {address} {source} set {}", node.ip)),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn claims_are_read_back_and_a_plain_probe_claims_nothing() {
        let (from, own) = (
            Mac([TAG, 1, 2, 3, 4, 5]),
            Some(Claim::new("70000", &"n1".into())),
        );
        for address in ["192.0.2.9", "2001:db8::9"].map(|text| text.parse().unwrap()) {
            let read = |bytes: &[u8]| decode(Family::of(address), bytes);
            for (message, claim) in [
                (Message::Probe, own),
                (Message::Announcement, own),
                (Message::Announcement, None),
            ] {
                let bytes = message.encode(address, from, claim);
                assert_eq!(
                    read(&bytes),
                    Some(Heard {
                        address,
                        from,
                        claim
                    })
                );
                for length in 0..bytes.len() {
                    assert_eq!(read(&bytes[..length]).and_then(|heard| heard.claim), None);
                }
            }
            assert_eq!(read(&Message::Probe.encode(address, from, None)), None);
        }
    }
}
