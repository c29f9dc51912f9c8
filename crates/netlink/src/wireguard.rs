//! The WireGuard devices and their peers. The calls block.
//!
//! Invariant: a private key exists only in the kernel. No function returns it, and no error contains it.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "the kernel has many attributes that do not matter here"
)]

pub mod routing;

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use model::Prefix;
use model::encryption::{DEVICE_PREFIX, Generation, Key, Peer, Peers};
use model::kernel::LinkFact;
use netlink_packet_core::{
    Emitable, NLM_F_ACK, NLM_F_CREATE, NLM_F_DUMP, NLM_F_REPLACE, NlasIterator, Parseable,
};
use netlink_packet_route::address::{AddressAttribute, AddressMessage, AddressScope};
use netlink_packet_route::link::LinkAttribute;
use netlink_packet_wireguard::{
    WireguardAddressFamily, WireguardAllowedIp, WireguardAllowedIpAttr as Allowed,
    WireguardAttribute as Attribute, WireguardPeer, WireguardPeerAttribute as PeerAttribute,
    WireguardPeerFlags as Flags,
};
use netlink_sys::Socket;
use netlink_sys::protocols::{NETLINK_GENERIC, NETLINK_ROUTE};
use rtnetlink::{LinkUnspec, LinkWireguard};

use crate::conntrack::{attribute, encode, request};
use crate::dump;
use crate::message::{NEW_ADDRESS, NEW_LINK};

/// The length of `struct genlmsghdr`.
const HEADER: usize = 4;
const GET_DEVICE: [u8; HEADER] = [0, 1, 0, 0];
const SET_DEVICE: [u8; HEADER] = [1, 1, 0, 0];
/// Keeps sessions open, so that a missing handshake means a fault.
const KEEPALIVE: u16 = 25;
/// A device's alias is this and its generation.
const ALIAS: &str = "noverlay key generation ";

/// What the kernel has of one device.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Device {
    /// Its public key.
    pub key: Option<Key>,
    /// Its peers.
    pub peers: Peers,
    port: u16,
}

fn bytes(message: &impl Emitable) -> Vec<u8> {
    let mut bytes = vec![0; message.buffer_len()];
    message.emit(&mut bytes);
    bytes
}

fn change(socket: &Socket, kind: u16, flags: u16, message: &impl Emitable) -> io::Result<()> {
    request(socket, kind, flags | NLM_F_ACK, &bytes(message), |_| ())
}

/// The generation of one of noverlay's devices.
#[must_use]
pub fn generation_of(link: &LinkFact) -> Option<Generation> {
    let generation = Generation(link.alias.strip_prefix(ALIAS)?.parse().ok()?);
    (generation.device() == link.name).then_some(generation)
}

/// Deletes the devices of all other generations.
///
/// # Errors
/// If the kernel refuses.
pub fn prune(links: &[LinkFact], kept: &[Generation]) -> io::Result<()> {
    let is_surplus = |link: &&LinkFact| generation_of(link).is_none_or(|own| !kept.contains(&own));
    for link in links
        .iter()
        .filter(|link| link.name.starts_with(DEVICE_PREFIX))
        .filter(is_surplus)
    {
        dump::change(
            NEW_LINK + 1,
            &bytes(&LinkUnspec::new_with_index(link.index).build()),
        )?;
    }
    Ok(())
}

/// Creates or repairs a generation's device, and gives it these peers. `links` are those before the call.
///
/// # Errors
/// `Unsupported` if the kernel lacks WireGuard, `AddrInUse` if another program has the port, or any other refusal.
pub fn ensure(
    links: &[LinkFact],
    generation: Generation,
    (mtu, address): (u32, Option<IpAddr>),
    peers: &Peers,
) -> io::Result<Device> {
    let (name, routes) = (generation.device(), dump::connect(NETLINK_ROUTE)?);
    let link = links
        .iter()
        .find(|link| generation_of(link) == Some(generation));
    let named = || LinkUnspec::new_with_name(&name);
    if link.is_none() {
        change(
            &routes,
            NEW_LINK,
            NLM_F_CREATE,
            &LinkWireguard::new(&name).down().build(),
        )?;
        let alias = LinkAttribute::IfAlias(format!("{ALIAS}{}", generation.0));
        change(
            &routes,
            NEW_LINK,
            0,
            &named().append_extra_attribute(alias).build(),
        )?;
    }
    let control = Control::open(&name)?;
    let found = control.read()?;
    let is_changed = control.configure(&found, generation.port(), peers)?;
    if link.is_none_or(|link| !link.up || link.mtu != mtu) {
        change(&routes, NEW_LINK, 0, &named().mtu(mtu).up().build())?;
    }
    if let Some(ip) =
        address.filter(|ip| link.is_none_or(|link| link.addresses.iter().all(|own| own.ip != *ip)))
    {
        let mut message = AddressMessage::default();
        message.header.family = netlink_packet_route::AddressFamily::Inet;
        message.header.index = nix::net::if_::if_nametoindex(name.as_str())?;
        (message.header.prefix_len, message.header.scope) = (32, AddressScope::Link);
        message.attributes.push(AddressAttribute::Local(ip));
        change(&routes, NEW_ADDRESS, NLM_F_CREATE | NLM_F_REPLACE, &message)?;
    }
    if is_changed {
        control.read()
    } else {
        Ok(found)
    }
}

/// Reads a device.
///
/// # Errors
/// If it does not exist.
pub fn read(generation: Generation) -> io::Result<Device> {
    Control::open(&generation.device())?.read()
}

struct Control {
    socket: Socket,
    family: u16,
    device: String,
}

impl Control {
    fn open(device: &str) -> io::Result<Self> {
        const CONTROLLER: u16 = 0x10;
        const GET_FAMILY: [u8; HEADER] = [3, 1, 0, 0];
        const FAMILY_ID: u16 = 1;
        const FAMILY_NAME: u16 = 2;
        let (socket, mut family) = (dump::connect(NETLINK_GENERIC)?, None);
        let query = [&GET_FAMILY[..], &encode(FAMILY_NAME, b"wireguard\0")].concat();
        request(&socket, CONTROLLER, NLM_F_ACK, &query, |reply| {
            let id = reply
                .get(HEADER..)
                .and_then(|all| attribute(all, FAMILY_ID));
            family = id.and_then(|id| id.try_into().ok()).map(u16::from_ne_bytes);
        })?;
        let (family, device) = (family.ok_or(io::ErrorKind::Unsupported)?, device.to_owned());
        Ok(Self {
            socket,
            family,
            device,
        })
    }

    fn send(
        &self,
        header: [u8; HEADER],
        flags: u16,
        more: Option<Attribute>,
        each: impl FnMut(&[u8]),
    ) -> io::Result<()> {
        let attributes = Vec::from_iter(
            [Attribute::IfName(self.device.clone())]
                .into_iter()
                .chain(more),
        );
        let payload = [&header[..], &bytes(&attributes.as_slice())].concat();
        request(&self.socket, self.family, flags, &payload, each)
    }

    fn set(&self, attribute: Attribute) -> io::Result<()> {
        self.send(SET_DEVICE, NLM_F_ACK, Some(attribute), |_| ())
    }

    fn read(&self) -> io::Result<Device> {
        let mut device = Device::default();
        self.send(GET_DEVICE, NLM_F_DUMP, None, |reply| {
            let all = NlasIterator::new(reply.get(HEADER..).unwrap_or_default());
            for attribute in all.filter_map(|raw| Attribute::parse(&raw.ok()?).ok()) {
                match attribute {
                    Attribute::PublicKey(key) => device.key = Some(key),
                    Attribute::ListenPort(port) => device.port = port,
                    Attribute::Peers(peers) => {
                        peers.iter().for_each(|peer| merge(&mut device.peers, peer))
                    }
                    _ => {}
                }
            }
        })?;
        Ok(device)
    }

    /// Returns whether it changed anything.
    fn configure(&self, found: &Device, port: u16, peers: &Peers) -> io::Result<bool> {
        let mut changes = Vec::new();
        if found.key.is_none() {
            // The kernel turns any 32 bytes into a valid key.
            let mut private = [0; 32];
            getrandom::fill(&mut private).map_err(|error| io::Error::other(error.to_string()))?;
            changes.push(Attribute::PrivateKey(private));
        }
        changes.extend((found.port != port).then_some(Attribute::ListenPort(port)));
        let one = |attributes| Attribute::Peers(vec![WireguardPeer(attributes)]);
        for key in found.peers.keys().filter(|key| !peers.contains_key(*key)) {
            changes.push(one(vec![
                PeerAttribute::PublicKey(*key),
                PeerAttribute::Flags(Flags::RemoveMe),
            ]));
        }
        changes.extend(
            peers
                .iter()
                .filter_map(|(key, peer)| update(*key, peer, found.peers.get(key)))
                .map(one),
        );
        let is_changed = !changes.is_empty();
        changes
            .into_iter()
            .try_for_each(|change| self.set(change))?;
        Ok(is_changed)
    }
}

fn update(key: Key, wanted: &Peer, found: Option<&Peer>) -> Option<Vec<PeerAttribute>> {
    // The kernel follows a peer to the address that its packets come from.
    let keeps_endpoint =
        found.is_some_and(|found| found.has_session() || found.endpoint == wanted.endpoint);
    if keeps_endpoint && found.is_some_and(|found| found.allowed == wanted.allowed) {
        return None;
    }
    let allowed = wanted.allowed.iter().map(|prefix| {
        let family = if prefix.network().is_ipv4() {
            WireguardAddressFamily::Ipv4
        } else {
            WireguardAddressFamily::Ipv6
        };
        WireguardAllowedIp(vec![
            Allowed::Family(family),
            Allowed::IpAddr(prefix.network()),
            Allowed::Cidr(prefix.bits()),
        ])
    });
    let mut attributes = vec![
        PeerAttribute::PublicKey(key),
        PeerAttribute::PersistentKeepalive(KEEPALIVE),
        PeerAttribute::AllowedIps(allowed.collect()),
    ];
    // Replacing drops packets for a moment, so it is only for removals.
    if found.is_some_and(|found| !found.allowed.is_subset(&wanted.allowed)) {
        attributes.push(PeerAttribute::Flags(Flags::ReplaceAllowedIps));
    }
    attributes.extend(
        wanted
            .endpoint
            .filter(|_| !keeps_endpoint)
            .map(PeerAttribute::Endpoint),
    );
    Some(attributes)
}

/// The kernel splits a large peer over several messages.
fn merge(peers: &mut BTreeMap<Key, Peer>, part: &WireguardPeer) {
    let key = part.0.iter().find_map(|attribute| match attribute {
        PeerAttribute::PublicKey(key) => Some(*key),
        _ => None,
    });
    let Some(peer) = key.map(|key| {
        peers
            .entry(key)
            .or_insert_with(|| Peer::new(None, [].into()))
    }) else {
        return;
    };
    for attribute in &part.0 {
        match attribute {
            PeerAttribute::Endpoint(endpoint) => peer.endpoint = Some(*endpoint),
            PeerAttribute::RxBytes(count) => peer.received = *count,
            PeerAttribute::TxBytes(count) => peer.sent = *count,
            PeerAttribute::LastHandshake(time) if time.seconds > 0 => {
                let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
                peer.handshake_age =
                    Some(now.saturating_sub(Duration::from_secs(time.seconds.unsigned_abs())));
            }
            PeerAttribute::AllowedIps(all) => peer.allowed.extend(all.iter().filter_map(prefix)),
            _ => {}
        }
    }
}

fn prefix(allowed: &WireguardAllowedIp) -> Option<Prefix> {
    let (mut ip, mut bits) = (None, None);
    for attribute in &allowed.0 {
        match attribute {
            Allowed::IpAddr(own) => ip = Some(*own),
            Allowed::Cidr(own) => bits = Some(*own),
            _ => {}
        }
    }
    Prefix::new(ip?, bits?).ok()
}
