//! Receives the packets that an ACL logs, and sends them through the bridge again.
//!
//! Open vSwitch sends each logged packet to ovn-controller, and a copy to any other client that asks for it. A packet that is
//! sent again starts at its original port, so every rule applies to it.

use std::io;
use std::path::Path;

use tokio::io::AsyncWriteExt;
use tokio::net::UnixStream;
use tokio::sync::mpsc;

use crate::openflow::{self, EXPERIMENTER, HELLO, message};

const ECHO_REQUEST: u8 = 2;
const ECHO_REPLY: u8 = 3;
const SET_CONFIG: u8 = 9;
const PACKET_OUT: u8 = 13;
/// Without a `miss_send_len`, a client of the management socket gets no packets. The flags before it set the whole bridge's
/// handling of fragments, which must stay `nx-match`.
const WANT_PACKETS: [u8; 4] = [0, 3, 0xff, 0xff];
/// Nicira's experimenter ID, `NXT_SET_PACKET_IN_FORMAT`, and the format that includes the action's user data.
const WANT_USER_DATA: [u8; 12] = [0, 0, 0x23, 0x20, 0, 0, 0, 16, 0, 0, 0, 2];
/// Nicira's experimenter ID, and `NXT_PACKET_IN2`.
const PACKET_IN: [u8; 8] = [0, 0, 0x23, 0x20, 0, 0, 0, 30];
const FRAME_PROPERTY: u16 = 0;
const METADATA_PROPERTY: u16 = 6;
const USER_DATA_PROPERTY: u16 = 7;
/// The header of the field `OXM_OF_IN_PORT`.
const IN_PORT: [u8; 4] = [0x80, 0, 0, 4];
/// The action `output:TABLE`.
const TO_FIRST_TABLE: [u8; 16] = [0, 0, 0, 16, 0xff, 0xff, 0xff, 0xf9, 0, 0, 0, 0, 0, 0, 0, 0];
/// Leaves room for the rest of a message.
const MAX_FRAME: usize = 65_000;

/// A logged packet.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Packet {
    port: [u8; 4],
    frame: Vec<u8>,
}

impl Packet {
    /// The OpenFlow port that it came from.
    #[must_use]
    pub fn port(&self) -> u32 {
        u32::from_be_bytes(self.port)
    }

    /// The Ethernet frame.
    #[must_use]
    pub fn frame(&self) -> &[u8] {
        &self.frame
    }

    /// `None` unless the message has a packet of the named ACL.
    fn decode(body: &[u8], acl: &str) -> Option<Self> {
        let properties = body.strip_prefix(&PACKET_IN)?;
        // OVN's user data is an opcode, the verdict, the severity and the ACL's name.
        if !property(properties, USER_DATA_PROPERTY)?.ends_with(acl.as_bytes()) {
            return None;
        }
        let frame =
            property(properties, FRAME_PROPERTY).filter(|frame| frame.len() <= MAX_FRAME)?;
        Some(Self {
            port: in_port(property(properties, METADATA_PROPERTY)?)?,
            frame: frame.to_vec(),
        })
    }

    fn encode(&self) -> Vec<u8> {
        // No buffer, 16 bytes of actions, and a match with one field.
        let header = [0xff, 0xff, 0xff, 0xff, 0, 16, 0, 0, 0, 1, 0, 12];
        let parts = [
            &header[..],
            &IN_PORT,
            &self.port,
            &[0; 4],
            &TO_FIRST_TABLE,
            &self.frame,
        ];
        message(PACKET_OUT, &parts.concat())
    }
}

fn property(mut bytes: &[u8], wanted: u16) -> Option<&[u8]> {
    loop {
        let &[a, b, c, d] = bytes.first_chunk()?;
        let length = usize::from(u16::from_be_bytes([c, d]));
        let value = bytes.get(4..length)?;
        if u16::from_be_bytes([a, b]) == wanted {
            return Some(value);
        }
        bytes = bytes.get(length.next_multiple_of(8)..)?;
    }
}

fn in_port(mut fields: &[u8]) -> Option<[u8; 4]> {
    loop {
        let (header @ &[.., length], rest) = fields.split_first_chunk::<4>()?;
        if *header == IN_PORT {
            return rest.first_chunk().copied();
        }
        fields = rest.get(usize::from(length)..)?;
    }
}

/// Passes the packets of the ACLs with this name to `packets`, unless that is full. `socket` is a bridge's `.mgmt` socket.
///
/// # Errors
/// When the connection fails or ends.
pub async fn receive(
    socket: &Path,
    acl: &str,
    packets: &mpsc::Sender<Packet>,
) -> io::Result<std::convert::Infallible> {
    let mut stream = UnixStream::connect(socket).await?;
    let requests = [
        message(HELLO, &[]),
        message(EXPERIMENTER, &WANT_USER_DATA),
        message(SET_CONFIG, &WANT_PACKETS),
    ];
    stream.write_all(&requests.concat()).await?;
    loop {
        let received = openflow::read(&mut stream).await?;
        if received.kind == ECHO_REQUEST {
            stream
                .write_all(&message(ECHO_REPLY, &received.body))
                .await?;
        } else if received.kind == EXPERIMENTER
            && let Some(packet) = Packet::decode(&received.body, acl)
        {
            drop(packets.try_send(packet));
        }
    }
}

/// Sends packets through the bridge again, and returns when ovs-vswitchd has processed them.
///
/// # Errors
/// If ovs-vswitchd is not running.
pub async fn resend(socket: &Path, packets: &[Packet]) -> io::Result<()> {
    let request = Vec::from_iter(packets.iter().flat_map(Packet::encode));
    // A rejected packet is lost like any other, for example if its port has been deleted.
    openflow::send(socket, &request).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn packet_in(name: &str) -> Vec<u8> {
        let metadata = [&[0x80, 0, 4, 8][..], &[1; 8], &IN_PORT, &[0, 0, 0, 9]].concat();
        let user_data = [&[0, 0, 0, 7, 0, 0, 0, 0, 1, 6][..], name.as_bytes()].concat();
        let mut body = PACKET_IN.to_vec();
        for (kind, value) in [(0, &b"frame"[..]), (6, &metadata), (7, &user_data)] {
            body.extend([&[0, kind][..], &openflow::length(4 + value.len()), value].concat());
            body.resize(body.len().next_multiple_of(8), 0);
        }
        body
    }

    #[test]
    fn only_whole_packets_of_the_named_acl_are_decoded() {
        let body = packet_in("Wanted");
        let packet = Packet::decode(&body, "Wanted").unwrap();
        assert_eq!((packet.port, packet.frame()), ([0, 0, 0, 9], &b"frame"[..]));
        assert_eq!(Packet::decode(&packet_in("NP:shop:web"), "Wanted"), None);
        for length in 0..body.len() - 4 {
            assert_eq!(Packet::decode(&body[..length], "Wanted"), None);
        }
    }
}
