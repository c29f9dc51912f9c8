//! Receives the packets of nftables' statement `log group`. It needs `CAP_NET_ADMIN`.

use std::io;

use netlink_packet_core::{NLM_F_ACK, NetlinkBuffer};
use netlink_sys::protocols::NETLINK_NETFILTER;
use netlink_sys::{AsyncSocket, AsyncSocketExt, TokioSocket};
use nix::sys::socket::{setsockopt, sockopt};

use crate::conntrack::{HEADER, attribute, request};

// From linux/netfilter/nfnetlink_log.h.
const PACKET: u16 = 0x0400;
const CONFIGURE: u16 = 0x0401;
const NFULA_IFINDEX_OUTDEV: u16 = 5;
const NFULA_PAYLOAD: u16 = 9;
const NFULA_CFG_CMD: u16 = 1;
const BIND: u8 = 1;

const RECEIVE_BUFFER: usize = 8 << 20;

/// The only reader of a log group. Its rules must set `queue-threshold 1`.
pub struct PacketLog(TokioSocket);

impl PacketLog {
    /// Binds a group. By default, the kernel copies whole packets.
    ///
    /// # Errors
    /// If the kernel lacks `NETFILTER_NETLINK_LOG`, or the group has another reader.
    pub fn open(group: u16) -> io::Result<Self> {
        let mut log = TokioSocket::new(NETLINK_NETFILTER)?;
        let socket = log.socket_mut();
        socket.bind_auto()?;
        socket.set_no_enobufs(true)?;
        setsockopt(socket, sockopt::RcvBufForce, &RECEIVE_BUFFER)
            .or_else(|_| setsockopt(socket, sockopt::RcvBuf, &RECEIVE_BUFFER))?;
        let bind = [
            [0; 2],
            group.to_be_bytes(),
            5_u16.to_ne_bytes(),
            NFULA_CFG_CMD.to_ne_bytes(),
            [BIND, 0],
            [0; 2],
        ];
        // The kernel answers within the call, so the read does not block.
        request(socket, CONFIGURE, NLM_F_ACK, bind.as_flattened(), |_| ())?;

        Ok(Self(log))
    }

    /// The next packet, with the index of its output device. It can be canceled.
    ///
    /// # Errors
    /// If the socket fails.
    pub async fn next(&self) -> io::Result<(u32, Vec<u8>)> {
        loop {
            let (message, _) = self.0.recv_from_full().await?;
            if let Some(packet) = decode(&message) {
                return Ok(packet);
            }
        }
    }
}

fn decode(message: &[u8]) -> Option<(u32, Vec<u8>)> {
    let message = NetlinkBuffer::new_checked(message)
        .ok()
        .filter(|message| message.message_type() == PACKET)?;
    let attributes = message.payload().get(HEADER..)?;
    let device = attribute(attributes, NFULA_IFINDEX_OUTDEV)?
        .try_into()
        .ok()?;
    Some((
        u32::from_be_bytes(device),
        attribute(attributes, NFULA_PAYLOAD)?.to_vec(),
    ))
}
