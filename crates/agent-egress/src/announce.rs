//! The sockets for ARP and neighbor discovery on the links that have egress addresses.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::net::{IpAddr, Ipv6Addr, SocketAddrV6};
use std::os::fd::AsRawFd;
use std::task::Poll;

use model::kernel::LinkFact;
use model::{Family, Mac};
use nix::ifaddrs::getifaddrs;
use plan_egress::neighbor::{Claim, Heard, Message, decode};
use socket2::{Domain, Protocol, SockFilter, SockRef, Socket, Type};
use tokio::io::Interest;
use tokio::net::UdpSocket;

const ETH_P_ARP: u16 = 0x0806;
/// The most messages that are read from a socket at once.
const BATCH: usize = 1024;
/// A BPF program that accepts only the hop limit 255, which no routed packet has.
const FROM_THE_LINK: [SockFilter; 4] = [
    // Loads byte 7 after `SKF_NET_OFF`.
    SockFilter::new(0x30, 0, 0, 0xfff0_0007),
    SockFilter::new(0x15, 0, 1, 255),
    SockFilter::new(0x06, 0, 0, u32::MAX),
    SockFilter::new(0x06, 0, 0, 0),
];

#[derive(Default)]
pub(crate) struct Segments {
    /// `UdpSocket` can wait for any datagram socket. Reads and writes bypass it, because its readiness may lag.
    sockets: BTreeMap<(u32, Family), UdpSocket>,
    links: BTreeMap<IpAddr, LinkFact>,
    /// The kernel answers ARP on all links, so a second link to the same segment would look like another device.
    own: BTreeSet<Mac>,
}

impl Segments {
    /// Listens for these addresses from now on. `all` has every link of the host.
    pub(crate) fn follow(
        &mut self,
        links: BTreeMap<IpAddr, LinkFact>,
        all: &[LinkFact],
    ) -> io::Result<()> {
        self.own = all.iter().filter_map(|link| link.mac).collect();
        self.links = links;
        let wanted = BTreeMap::from_iter(
            self.links
                .iter()
                .map(|(ip, link)| ((link.index, Family::of(*ip)), link)),
        );
        self.sockets.retain(|key, _| wanted.contains_key(key));
        for (key, link) in wanted {
            if let Entry::Vacant(entry) = self.sockets.entry(key) {
                entry.insert(UdpSocket::from_std(open(link, key.1)?.into())?);
            }
        }
        Ok(())
    }

    pub(crate) fn link(&self, address: IpAddr) -> Option<&LinkFact> {
        self.links.get(&address)
    }

    pub(crate) fn send(
        &self,
        message: Message,
        address: IpAddr,
        claim: Option<Claim>,
    ) -> io::Result<()> {
        let found = self.link(address).and_then(|link| {
            Some((
                link.index,
                link.mac?,
                self.sockets.get(&(link.index, Family::of(address)))?,
            ))
        });
        let (index, mac, socket) = found.ok_or(nix::Error::ENODEV)?;
        let socket = SockRef::from(socket);
        let bytes = message.encode(address, mac, claim);
        let IpAddr::V6(ip) = address else {
            return socket.send(&bytes).map(drop);
        };
        let [.., high, low] = ip.segments();
        let group = match message {
            Message::Probe => Ipv6Addr::new(0xff02, 0, 0, 0, 0, 1, 0xff00 | high, low),
            Message::Announcement => Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1),
        };
        socket
            .send_to(&bytes, &SocketAddrV6::new(group, 0, 0, index).into())
            .map(drop)
    }

    /// Waits until a message arrives. Call [`Self::receive`] after it.
    pub(crate) async fn readable(&self) {
        std::future::poll_fn(|context| {
            for socket in self.sockets.values() {
                if socket.poll_recv_ready(context).is_ready() {
                    // This error clears the readiness.
                    drop(socket.try_io::<()>(Interest::READABLE, || {
                        Err(io::ErrorKind::WouldBlock.into())
                    }));
                    return Poll::Ready(());
                }
            }
            Poll::Pending
        })
        .await;
    }

    /// What other devices have sent about the addresses, each on its own link.
    pub(crate) fn receive(&self) -> Vec<Heard> {
        let (mut all, mut buffer) = (Vec::new(), [0; 256]);
        for ((index, family), socket) in &self.sockets {
            for _ in 0..BATCH {
                let length = match (&*SockRef::from(socket)).read(&mut buffer) {
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                    // A link that was down reports that once.
                    result => result.unwrap_or_default(),
                };
                let heard = buffer
                    .get(..length)
                    .and_then(|bytes| decode(*family, bytes));
                all.extend(heard.filter(|heard| {
                    !self.own.contains(&heard.from)
                        && self
                            .link(heard.address)
                            .is_some_and(|link| link.index == *index)
                }));
            }
        }
        all
    }
}

fn open(link: &LinkFact, family: Family) -> io::Result<Socket> {
    let kind = Type::RAW.nonblocking();
    if family == Family::V6 {
        let socket = Socket::new(Domain::IPV6, kind, Some(Protocol::ICMPV6))?;
        socket.attach_filter(&FROM_THE_LINK)?;
        socket.bind_device(Some(link.name.as_bytes()))?;
        socket.set_multicast_hops_v6(255)?;
        socket.set_multicast_loop_v6(false)?;
        return Ok(socket);
    }
    packet_socket(link, ETH_P_ARP)
}

/// A nonblocking socket for the link's frames of one EtherType.
fn packet_socket(link: &LinkFact, ether_type: u16) -> io::Result<Socket> {
    let mut links = getifaddrs()?.filter_map(|found| found.address?.as_link_addr().copied());
    let address = links.find(|found| u32::try_from(found.ifindex()) == Ok(link.index));
    let socket = Socket::new(
        Domain::PACKET,
        Type::RAW.nonblocking(),
        Some(i32::from(ether_type.to_be()).into()),
    )?;
    nix::sys::socket::bind(socket.as_raw_fd(), &address.ok_or(nix::Error::ENODEV)?)?;
    Ok(socket)
}
