//! Packet sockets for probes.
//! In: an interface index, and frames. Out: the probes that pass the interface in either direction.
//! Invariant: sending and receiving never block, and the kernel copies only frames with the prober's identifier.
//! Not here: the frames' format (`probes::frame`).

use std::io::{self, Read};
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsRawFd;

use nix::ifaddrs::getifaddrs;
use nix::libc::ENOBUFS;
use probes::frame::{self, Echo};
use socket2::{Domain, Protocol, SockFilter, Socket, Type};

/// `ETH_P_ALL`, the only protocol that also captures outgoing frames.
const ALL_PROTOCOLS: u16 = 3;
/// The most frames that one call reads, so that a flood cannot stall the prober.
const BATCH: usize = 1024;

/// A packet socket on one interface.
#[derive(Debug)]
pub(crate) struct PacketSocket(Socket);

/// A classic BPF instruction.
pub(super) type Instruction = (u16, u8, u8, u32);

fn attach(socket: &Socket, filter: impl IntoIterator<Item = Instruction>) -> io::Result<()> {
    let filter = filter
        .into_iter()
        .map(|(code, jt, jf, k)| SockFilter::new(code, jt, jf, k));
    socket.attach_filter(&Vec::from_iter(filter))
}

impl PacketSocket {
    /// Also captures the frames that `first` accepts.
    pub(super) fn widen(self, first: Vec<Instruction>, identifier: u16) -> io::Result<Self> {
        attach(&self.0, first.into_iter().chain(frame::filter(identifier)))?;
        Ok(self)
    }

    /// Opens one that captures ICMP messages with this identifier.
    pub(crate) async fn open(interface: u32, identifier: u16) -> io::Result<Self> {
        // Binding waits for the kernel's readers of the packet handler list.
        tokio::task::spawn_blocking(move || Self::bind(interface, identifier)).await?
    }

    fn bind(interface: u32, identifier: u16) -> io::Result<Self> {
        let protocol = Protocol::from(i32::from(ALL_PROTOCOLS.to_be()));
        let socket = Socket::new(Domain::PACKET, Type::RAW, Some(protocol))?;
        attach(&socket, frame::filter(identifier))?;
        socket.set_nonblocking(true)?;
        // This is the only safe source of a link-layer address. Its protocol is 0, which keeps the socket's.
        let mut links = getifaddrs()?.filter_map(|found| found.address?.as_link_addr().copied());
        let link = links.find(|link| u32::try_from(link.ifindex()) == Ok(interface));
        nix::sys::socket::bind(socket.as_raw_fd(), &link.ok_or(nix::Error::ENODEV)?)?;
        Ok(Self(socket))
    }

    /// Returns whether the frame was sent. A full queue is not an error.
    pub(crate) fn send(&self, frame: &[u8]) -> io::Result<bool> {
        match self.0.send(frame) {
            Ok(_) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(false),
            Err(error) if error.raw_os_error() == Some(ENOBUFS) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Reads the captured probes. An error ends the batch; if the interface is gone, the next send reports that.
    pub(crate) fn drain(&self, mut inspect: impl FnMut(&[u8])) -> impl Iterator<Item = Echo> {
        let mut buffer = [0; 128];
        let frames = (0..BATCH).map_while(move |_| {
            let length = (&self.0).read(&mut buffer).ok()?;
            Some(
                buffer
                    .get(..length)
                    .inspect(|bytes| inspect(bytes))
                    .and_then(frame::decode),
            )
        });
        frames.flatten()
    }
}

/// Whether the kernel treats `address` as a broadcast address on `device`, as Linux before 5.14 does with a subnet's first address.
/// Connecting a UDP socket sends nothing.
pub(super) fn is_broadcast(device: &str, address: IpAddr) -> bool {
    let connect = || {
        let socket = Socket::new(Domain::IPV4, Type::DGRAM, None)?;
        socket.bind_device(Some(device.as_bytes()))?;
        socket.connect(&SocketAddr::new(address, 9).into())
    };
    address.is_ipv4() && connect().is_err_and(|e| e.raw_os_error() == Some(nix::libc::EACCES))
}
