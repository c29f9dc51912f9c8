//! Turns off checksum and segmentation offload through the kernel's ethtool netlink interface (Linux 5.7 or later).
//!
//! The userspace datapath of Open vSwitch reads packets from a packet socket, and forwards them as they are.

use std::io;

use netlink_packet_core::{DefaultNla, NLA_F_NESTED, NlasIterator};
use nix::sys::socket::SockProtocol;

use crate::netlink::{Netlink, bytes};

// From linux/genetlink.h and linux/ethtool_netlink.h.
const GENL_ID_CTRL: u16 = 16;
const CTRL_CMD_GETFAMILY: u8 = 3;
const CTRL_ATTR_FAMILY_ID: u16 = 1;
const CTRL_ATTR_FAMILY_NAME: u16 = 2;
const ETHTOOL_MSG_FEATURES_SET: u8 = 12;
const FEATURES_HEADER: u16 = 1;
const FEATURES_WANTED: u16 = 3;
const HEADER_DEV_INDEX: u16 = 1;
const BITSET_BITS: u16 = 3;
const BITS_BIT: u16 = 1;
const BIT_NAME: u16 = 2;

/// The kernel also turns off TCP segmentation, which depends on the first.
const FEATURES: [&str; 4] = [
    "tx-checksum-ip-generic",
    "tx-checksum-sctp",
    "tx-sctp-segmentation",
    "tx-udp-segmentation",
];

/// Turns off transmit offloads on an interface of the current network namespace.
pub(crate) fn turn_off(index: u32) -> io::Result<()> {
    let socket = Netlink::open(SockProtocol::NetlinkGeneric)?;
    // A bit that is listed without a value is turned off.
    let bits = FEATURES.map(|name| nested(BITS_BIT, string(BIT_NAME, name)));
    let device = attribute(HEADER_DEV_INDEX, index.to_ne_bytes().to_vec());
    let request = [
        header(ETHTOOL_MSG_FEATURES_SET),
        nested(FEATURES_HEADER, device),
        nested(FEATURES_WANTED, nested(BITSET_BITS, bits.concat())),
    ];
    let family = family(&socket)?;
    socket.request(family, 0, &request.concat()).map(drop)
}

fn family(socket: &Netlink) -> io::Result<u16> {
    let name = string(CTRL_ATTR_FAMILY_NAME, "ethtool");
    let request = [header(CTRL_CMD_GETFAMILY), name].concat();
    let replies = socket.request(GENL_ID_CTRL, 0, &request);
    let replies = replies.map_err(|error| {
        io::Error::other(format!("the kernel has no ethtool netlink family: {error}"))
    })?;
    let attributes = replies.first().and_then(|reply| reply.get(4..));
    NlasIterator::new(attributes.unwrap_or_default())
        .map_while(Result::ok)
        .find(|attribute| attribute.kind() == CTRL_ATTR_FAMILY_ID)
        .and_then(|id| id.value().first_chunk().copied())
        .map(u16::from_ne_bytes)
        .ok_or_else(|| io::Error::other("the kernel did not report the ethtool family's ID"))
}

fn header(command: u8) -> Vec<u8> {
    vec![command, 1, 0, 0]
}

fn attribute(kind: u16, value: Vec<u8>) -> Vec<u8> {
    bytes(&DefaultNla::new(kind, value))
}

fn nested(kind: u16, attributes: Vec<u8>) -> Vec<u8> {
    attribute(kind | NLA_F_NESTED, attributes)
}

fn string(kind: u16, text: &str) -> Vec<u8> {
    attribute(kind, [text.as_bytes(), &[0]].concat())
}
