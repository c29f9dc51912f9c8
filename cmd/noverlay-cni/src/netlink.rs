//! A blocking netlink socket. It stays in the network namespace in which it was opened.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

use netlink_packet_core::{
    Emitable, NLM_F_ACK, NLM_F_REQUEST, NLMSG_DONE, NLMSG_ERROR, NetlinkBuffer, NetlinkHeader,
};
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, socket,
};

/// The kernel's datagrams are at most this long.
const DATAGRAM: usize = 32 * 1024;

/// A socket with one request in flight at a time.
pub(crate) struct Netlink(OwnedFd);

impl Netlink {
    /// Opens a socket in the current network namespace.
    pub(crate) fn open(protocol: SockProtocol) -> io::Result<Self> {
        let flags = SockFlag::SOCK_CLOEXEC;
        let socket = socket(AddressFamily::Netlink, SockType::Raw, flags, protocol)?;
        Ok(Self(socket))
    }

    /// Sends a request, waits until the kernel acknowledges it, and returns the payloads of the replies.
    pub(crate) fn request(&self, kind: u16, flags: u16, body: &[u8]) -> io::Result<Vec<Vec<u8>>> {
        let mut header = NetlinkHeader::default();
        header.message_type = kind;
        header.flags = NLM_F_REQUEST | NLM_F_ACK | flags;
        header.length =
            u32::try_from(header.buffer_len() + body.len()).map_err(io::Error::other)?;
        let message = [&bytes(&header), body].concat();
        send(self.0.as_raw_fd(), &message, MsgFlags::empty())?;
        let (mut replies, mut datagram) = (Vec::new(), vec![0; DATAGRAM]);
        loop {
            let length = recv(self.0.as_raw_fd(), &mut datagram, MsgFlags::empty())?;
            let mut rest = datagram.get(..length).unwrap_or_default();
            while !rest.is_empty() {
                let message = NetlinkBuffer::new_checked(rest).map_err(io::Error::other)?;
                if [NLMSG_ERROR, NLMSG_DONE].contains(&message.message_type()) {
                    let code = message.payload().first_chunk().copied();
                    return match code.map_or(0, i32::from_ne_bytes) {
                        0 => Ok(replies),
                        code => Err(io::Error::from_raw_os_error(code.saturating_neg())),
                    };
                }
                replies.push(message.payload().to_vec());
                let next = (message.length() as usize).next_multiple_of(4);
                rest = rest.get(next..).unwrap_or_default();
            }
        }
    }
}

/// The wire format of a message or an attribute.
pub(crate) fn bytes(value: &impl Emitable) -> Vec<u8> {
    let mut buffer = vec![0; value.buffer_len()];
    value.emit(&mut buffer);
    buffer
}
