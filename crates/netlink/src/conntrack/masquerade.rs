//! Turns masqueraded connections into ordinary SNAT ones, which the kernel does not forget when their outgoing link changes.

use std::io;
use std::net::{IpAddr, SocketAddr};

use netlink_packet_core::{NLM_F_ACK, NLM_F_CREATE, NLM_F_DUMP, NLM_F_EXCL};
use netlink_sys::protocols::NETLINK_NETFILTER;

use super::{
    CTA_IP_V4_DST, CTA_IP_V4_SRC, CTA_IP_V6_DST, CTA_IP_V6_SRC, CTA_MARK, CTA_PROTO_DST_PORT,
    CTA_PROTO_NUM, CTA_PROTO_SRC_PORT, CTA_PROTOINFO, CTA_TUPLE_IP, CTA_TUPLE_ORIG,
    CTA_TUPLE_PROTO, CTA_TUPLE_REPLY, DELETE, Entry, GET, HEADER, NESTED, TCP, UDP, UPDATE,
    attribute, decode, encode, request,
};

const CTA_STATUS: u16 = 3;
const CTA_NAT_SRC: u16 = 6;
const CTA_TIMEOUT: u16 = 7;
const CTA_NAT_DST: u16 = 13;
/// `IPS_SEEN_REPLY`, `IPS_ASSURED` and `IPS_CONFIRMED`.
const KEPT_STATUS: u32 = 0b1110;

/// Recreates the host's TCP and UDP entries that have a translated source, and a selected destination after DNAT.
///
/// The kernel cannot change an entry's translation. A packet in the microseconds without an entry may end its connection.
///
/// # Errors
/// If the kernel refuses to list entries.
pub fn pin_sources(is_selected: impl Fn(IpAddr) -> bool) -> io::Result<()> {
    let (socket, mut found) = (crate::dump::connect(NETLINK_NETFILTER)?, Vec::new());
    request(&socket, GET, NLM_F_DUMP, &[0; HEADER], |listed| {
        let entry = decode(listed).filter(|entry| {
            let is_translated = entry.original.0.ip() != entry.reply.1.ip();
            is_translated
                && !entry.has_zone
                && [TCP, UDP].contains(&entry.protocol)
                && is_selected(entry.reply.0.ip())
        });
        found.extend(entry.and_then(|entry| Some((listed.to_vec(), creation(listed, &entry)?))));
    })?;
    for (listed, creation) in found {
        // Either fails if the connection has ended, or has a new entry.
        if request(&socket, DELETE, NLM_F_ACK, &listed, |_| ()).is_ok() {
            drop(request(
                &socket,
                UPDATE,
                NLM_F_ACK | NLM_F_CREATE | NLM_F_EXCL,
                &creation,
                |_| (),
            ));
        }
    }
    Ok(())
}

fn nested(kind: u16, parts: &[Vec<u8>]) -> Vec<u8> {
    encode(kind | NESTED, &parts.concat())
}

fn address(ip: IpAddr, v4: u16, v6: u16) -> Vec<u8> {
    match ip {
        IpAddr::V4(ip) => encode(v4, &ip.octets()),
        IpAddr::V6(ip) => encode(v6, &ip.octets()),
    }
}

fn tuple(kind: u16, protocol: u8, (from, to): (SocketAddr, SocketAddr)) -> Vec<u8> {
    let addresses = [
        address(from.ip(), CTA_IP_V4_SRC, CTA_IP_V6_SRC),
        address(to.ip(), CTA_IP_V4_DST, CTA_IP_V6_DST),
    ];
    let ports = [
        encode(CTA_PROTO_NUM, &[protocol]),
        encode(CTA_PROTO_SRC_PORT, &from.port().to_be_bytes()),
        encode(CTA_PROTO_DST_PORT, &to.port().to_be_bytes()),
    ];
    nested(
        kind,
        &[
            nested(CTA_TUPLE_IP, &addresses),
            nested(CTA_TUPLE_PROTO, &ports),
        ],
    )
}

/// A range with one address and one port.
fn translation(kind: u16, to: SocketAddr) -> Vec<u8> {
    let port = [1, 2].map(|end| encode(end, &to.port().to_be_bytes()));
    nested(kind, &[address(to.ip(), 1, 4), nested(3, &port)])
}

fn creation(listed: &[u8], entry: &Entry) -> Option<Vec<u8>> {
    let (header, attributes) = listed.split_at_checked(HEADER)?;
    let (client, server) = entry.original;
    let status = u32::from_be_bytes(attribute(attributes, CTA_STATUS)?.try_into().ok()?);
    let mut parts = vec![
        header.to_vec(),
        tuple(CTA_TUPLE_ORIG, entry.protocol, (client, server)),
        tuple(CTA_TUPLE_REPLY, entry.protocol, (server, client)),
        encode(CTA_STATUS, &(status & KEPT_STATUS).to_be_bytes()),
        translation(CTA_NAT_SRC, entry.reply.1),
    ];
    parts.extend((entry.reply.0 != server).then(|| translation(CTA_NAT_DST, entry.reply.0)));
    parts.extend(
        [CTA_TIMEOUT, CTA_MARK]
            .into_iter()
            .filter_map(|kind| Some(encode(kind, attribute(attributes, kind)?))),
    );
    // The new entry does not know the sequence numbers, so both directions get the flag `BE_LIBERAL`.
    let state =
        attribute(attributes, CTA_PROTOINFO).and_then(|info| attribute(attribute(info, 1)?, 1));
    let tcp = state.map(|state| {
        nested(
            1,
            &[encode(1, state), encode(4, &[8; 2]), encode(5, &[8; 2])],
        )
    });
    parts.extend(tcp.map(|tcp| nested(CTA_PROTOINFO, &[tcp])));
    Some(parts.concat())
}
