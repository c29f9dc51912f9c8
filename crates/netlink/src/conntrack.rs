//! Lists, changes and deletes entries of the host's connection tracker. The calls block, and need `CAP_NET_ADMIN`.
//!
//! Decision 0027 explains why it does not use `netlink-packet-netfilter`.

mod masquerade;

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::LazyLock;

use model::egress::Slot;
use netlink_packet_core::{
    NLM_F_ACK, NLM_F_DUMP, NLM_F_REQUEST, NLMSG_DONE, NLMSG_ERROR, NetlinkBuffer, NlasIterator,
};
use netlink_sys::Socket;
use netlink_sys::protocols::NETLINK_NETFILTER;
use tokio::sync::watch;

pub use self::masquerade::pin_sources;

// From linux/netfilter/nfnetlink_conntrack.h.
const UPDATE: u16 = 0x0100;
const GET: u16 = 0x0101;
const DELETE: u16 = 0x0102;
const CTA_TUPLE_ORIG: u16 = 1;
const CTA_TUPLE_REPLY: u16 = 2;
const CTA_PROTOINFO: u16 = 4;
const CTA_MARK: u16 = 8;
const CTA_ZONE: u16 = 18;
const CTA_MARK_MASK: u16 = 21;
const CTA_TUPLE_IP: u16 = 1;
const CTA_TUPLE_PROTO: u16 = 2;
const CTA_TUPLE_ZONE: u16 = 3;
const CTA_IP_V4_SRC: u16 = 1;
const CTA_IP_V4_DST: u16 = 2;
const CTA_IP_V6_SRC: u16 = 3;
const CTA_IP_V6_DST: u16 = 4;
const CTA_PROTO_NUM: u16 = 1;
const CTA_PROTO_SRC_PORT: u16 = 2;
const CTA_PROTO_DST_PORT: u16 = 3;
/// The length of `struct nfgenmsg`, which precedes the attributes.
pub(crate) const HEADER: usize = 4;
const TCP: u8 = 6;
const UDP: u8 = 17;
const NESTED: u16 = 0x8000;

static FLUSHES: LazyLock<watch::Sender<()>> = LazyLock::new(watch::Sender::default);

/// Tells this process's connection cache that entries have been deleted. The kernel's own events would slow every connection.
pub fn note_flush() {
    FLUSHES.send_replace(());
}

pub(crate) fn flushes() -> watch::Receiver<()> {
    FLUSHES.subscribe()
}

/// A tracked connection. A protocol without ports has port 0.
#[derive(Debug, Clone, Copy)]
pub struct Entry {
    /// The IP protocol number.
    pub protocol: u8,
    /// Whether its zone is not 0, the host's own.
    pub has_zone: bool,
    /// The source and destination of the first packet.
    pub original: (SocketAddr, SocketAddr),
    /// The source and destination of replies.
    pub reply: (SocketAddr, SocketAddr),
}

/// Deletes the UDP entries of zone 0 whose original destination is one of `destinations`. Returns how many it found.
///
/// # Errors
/// If the kernel refuses to list or delete entries.
pub fn delete_udp(destinations: &BTreeSet<SocketAddr>) -> io::Result<usize> {
    delete(|entry| {
        entry.protocol == UDP && !entry.has_zone && destinations.contains(&entry.original.1)
    })
}

/// Deletes the selected entries of all zones, with one dump. Returns how many it found.
///
/// # Errors
/// If the kernel refuses to list or delete entries.
pub fn delete(is_selected: impl Fn(&Entry) -> bool) -> io::Result<usize> {
    delete_listed(&[0; HEADER], |entry| {
        decode(entry).is_some_and(|entry| is_selected(&entry))
    })
}

/// Deletes the selected entries of the egress devices. Returns how many it found.
///
/// `is_selected` gets an entry's slot, its source, and the address that this is translated to. The kernel lists only entries with
/// the mark of a slot, but only the zone of the original direction proves that an entry is a device's.
///
/// # Errors
/// If the kernel refuses to list or delete entries.
pub fn delete_egress(
    mut is_selected: impl FnMut(Slot, IpAddr, IpAddr) -> bool,
) -> io::Result<usize> {
    let mask = !u32::from(Slot::LAST.number());
    let mut filter = vec![0; HEADER];
    for (kind, value) in [(CTA_MARK, Slot::FIRST_MARK), (CTA_MARK_MASK, mask)] {
        filter.extend(8_u16.to_ne_bytes());
        filter.extend(kind.to_ne_bytes());
        filter.extend(value.to_be_bytes());
    }
    delete_listed(&filter, |entry| {
        let found = slot_of(entry).zip(decode(entry));
        found.is_some_and(|(slot, entry)| {
            is_selected(slot, entry.original.0.ip(), entry.reply.1.ip())
        })
    })
}

fn slot_of(entry: &[u8]) -> Option<Slot> {
    let original = attribute(entry.get(HEADER..)?, CTA_TUPLE_ORIG)?;
    let zone = <[u8; 2]>::try_from(attribute(original, CTA_TUPLE_ZONE)?).ok()?;
    Slot::new(u16::from_be_bytes(zone).checked_sub(model::numbers::zone::EGRESS)?)
}

/// `filter` is the payload of the dump request.
fn delete_listed(filter: &[u8], mut is_selected: impl FnMut(&[u8]) -> bool) -> io::Result<usize> {
    let mut socket = Socket::new(NETLINK_NETFILTER)?;
    socket.bind_auto()?;
    let mut entries = Vec::new();
    request(&socket, GET, NLM_F_DUMP, filter, |entry| {
        if is_selected(entry) {
            entries.push(entry.to_vec());
        }
    })?;
    for entry in &entries {
        // The kernel accepts an entry as it listed it, and deletes it only if its ID still matches.
        match request(&socket, DELETE, NLM_F_ACK, entry, |_| ()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            result => result?,
        }
    }
    if !entries.is_empty() {
        note_flush();
    }
    Ok(entries.len())
}

/// Exempts the existing TCP connections of all zones from the window check.
///
/// # Errors
/// If the kernel refuses to list or change entries.
pub fn make_tcp_liberal() -> io::Result<()> {
    const CTA_PROTOINFO_TCP: u16 = 1;
    /// The flags of the original and the reply direction.
    const FLAGS: [u16; 2] = [4, 5];
    const BE_LIBERAL: u8 = 8;
    let flags = FLAGS.map(|kind| encode(kind, &[BE_LIBERAL; 2])).concat();
    let change = encode(
        CTA_PROTOINFO | NESTED,
        &encode(CTA_PROTOINFO_TCP | NESTED, &flags),
    );
    let update = |entry: &[u8]| {
        decode(entry).filter(|entry| entry.protocol == TCP)?;
        let (header, attributes) = entry.split_at_checked(HEADER)?;
        let tuple = encode(
            CTA_TUPLE_ORIG | NESTED,
            attribute(attributes, CTA_TUPLE_ORIG)?,
        );
        let zone = attribute(attributes, CTA_ZONE).map(|zone| encode(CTA_ZONE, zone));
        Some([header, &tuple, &zone.unwrap_or_default(), &change].concat())
    };
    let (mut socket, mut updates) = (Socket::new(NETLINK_NETFILTER)?, Vec::new());
    socket.bind_auto()?;
    request(&socket, GET, NLM_F_DUMP, &[0; HEADER], |entry| {
        updates.extend(update(entry));
    })?;
    for update in &updates {
        match request(&socket, UPDATE, NLM_F_ACK, update, |_| ()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            result => result?,
        }
    }
    Ok(())
}

/// An attribute with its padding.
pub(crate) fn encode(kind: u16, value: &[u8]) -> Vec<u8> {
    let length = u16::try_from(4 + value.len()).unwrap_or(u16::MAX);
    let mut bytes = [&length.to_ne_bytes(), &kind.to_ne_bytes(), value].concat();
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

/// The addresses that tracked connections of any zone lead to, after DNAT.
///
/// # Errors
/// If the kernel refuses to list entries.
pub fn destinations() -> io::Result<BTreeSet<IpAddr>> {
    let (mut socket, mut found) = (Socket::new(NETLINK_NETFILTER)?, BTreeSet::new());
    socket.bind_auto()?;
    request(&socket, GET, NLM_F_DUMP, &[0; HEADER], |entry| {
        found.extend(decode(entry).map(|entry| entry.reply.0.ip()))
    })?;
    Ok(found)
}

/// Sends one request, and passes the payload of each reply to `each`.
pub(crate) fn request(
    socket: &Socket,
    kind: u16,
    flags: u16,
    payload: &[u8],
    mut each: impl FnMut(&[u8]),
) -> io::Result<()> {
    let length = u32::try_from(16 + payload.len()).map_err(io::Error::other)?;
    let flags = flags | NLM_F_REQUEST;
    let message: [&[u8]; 5] = [
        &length.to_ne_bytes(),
        &kind.to_ne_bytes(),
        &flags.to_ne_bytes(),
        &[0; 8],
        payload,
    ];
    socket.send(&message.concat(), 0)?;
    loop {
        let (datagram, _) = socket.recv_from_full()?;
        let mut rest = datagram.as_slice();
        while !rest.is_empty() {
            let reply = NetlinkBuffer::new_checked(rest).map_err(io::Error::other)?;
            if matches!(reply.message_type(), NLMSG_DONE | NLMSG_ERROR) {
                let code = reply.payload().first_chunk().copied().unwrap_or_default();
                return match i32::from_ne_bytes(code) {
                    0 => Ok(()),
                    code => Err(io::Error::from_raw_os_error(code.saturating_neg())),
                };
            }
            each(reply.payload());
            let next = (reply.length() as usize).next_multiple_of(4);
            rest = rest.get(next..).unwrap_or_default();
        }
    }
}

pub(crate) fn attribute(attributes: &[u8], kind: u16) -> Option<&[u8]> {
    let mut all = NlasIterator::new(attributes).map_while(Result::ok);
    let found = all.find(|attribute| attribute.kind() == kind)?;
    let length = usize::from(found.length());
    found.into_inner().get(4..length)
}

fn decode(entry: &[u8]) -> Option<Entry> {
    let attributes = entry.get(HEADER..)?;
    let original = attribute(attributes, CTA_TUPLE_ORIG)?;
    let protocol = attribute(attribute(original, CTA_TUPLE_PROTO)?, CTA_PROTO_NUM)?;
    Some(Entry {
        protocol: *protocol.first()?,
        has_zone: attribute(attributes, CTA_ZONE).is_some(),
        original: ends(original)?,
        reply: ends(attribute(attributes, CTA_TUPLE_REPLY)?)?,
    })
}

fn ends(tuple: &[u8]) -> Option<(SocketAddr, SocketAddr)> {
    let addresses = attribute(tuple, CTA_TUPLE_IP)?;
    let transport = attribute(tuple, CTA_TUPLE_PROTO)?;
    let end = |v4, v6, port| {
        let ip = match attribute(addresses, v4) {
            Some(v4) => IpAddr::from(<[u8; 4]>::try_from(v4).ok()?),
            None => IpAddr::from(<[u8; 16]>::try_from(attribute(addresses, v6)?).ok()?),
        };
        let port = attribute(transport, port).and_then(|bytes| bytes.try_into().ok());
        Some(SocketAddr::new(ip, port.map_or(0, u16::from_be_bytes)))
    };
    let source = end(CTA_IP_V4_SRC, CTA_IP_V6_SRC, CTA_PROTO_SRC_PORT)?;
    Some((
        source,
        end(CTA_IP_V4_DST, CTA_IP_V6_DST, CTA_PROTO_DST_PORT)?,
    ))
}
