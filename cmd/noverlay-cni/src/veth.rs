//! Creates, configures and deletes a sandbox's veth pairs.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;

use cni_protocol::{Attachment, Code, Failure, Interface, Route, Sandbox};
use ipnet::IpNet;
use netlink_packet_core::{NLM_F_CREATE, NLM_F_EXCL, NLM_F_REPLACE};
use netlink_packet_route::AddressFamily;
use netlink_packet_route::address::{AddressAttribute, AddressHeaderFlags, AddressMessage};
use netlink_packet_route::link::{
    InfoData, InfoKind, InfoVeth, LinkAttribute, LinkFlags, LinkInfo, LinkMessage,
};
use netlink_packet_route::route::{
    RouteAddress, RouteAttribute, RouteHeader, RouteMessage, RouteMetric, RouteProtocol,
    RouteScope, RouteType,
};
use nix::libc::{ENODEV, RTM_DELLINK, RTM_NEWADDR, RTM_NEWLINK, RTM_NEWROUTE, RTM_SETLINK};
use nix::net::if_::if_nametoindex;
use nix::sched::{CloneFlags, setns};
use nix::sys::socket::SockProtocol;

use crate::netlink::{Netlink, bytes};
use crate::offload;

const IPV6_MINIMUM_MTU: u32 = 1280;

/// The network namespaces of the host and of a pod.
pub(crate) struct Namespaces {
    host: File,
    pod: File,
}

impl Namespaces {
    /// Opens `CNI_NETNS`, which must be a network namespace other than the plugin's.
    pub(crate) fn open(path: &str) -> Result<Self, Failure> {
        let invalid = |cause: &dyn std::fmt::Display| {
            let message = format!("CNI_NETNS is {path:?}: {cause}");
            Failure::new(Code::INVALID_ENVIRONMENT, message)
        };
        let host = File::open("/proc/thread-self/ns/net");
        let host = host.map_err(failed("open the host's network namespace"))?;
        let pod = File::open(path).map_err(|error| invalid(&error))?;
        let identity = |file: &File| file.metadata().map(|m| (m.dev(), m.ino())).ok();
        if identity(&host) == identity(&pod) {
            return Err(invalid(&"this is the host's network namespace"));
        }
        let namespaces = Self { host, pod };
        let entered = namespaces.in_pod(|| Ok(()));
        entered.map_err(|failure| invalid(&failure))?;
        Ok(namespaces)
    }

    /// Runs `job` in the pod's network namespace.
    pub(crate) fn in_pod<T>(&self, job: impl FnOnce() -> Result<T, Failure>) -> Result<T, Failure> {
        let enter = |file| setns(file, CloneFlags::CLONE_NEWNET);
        enter(&self.pod).map_err(failed("enter the network namespace"))?;
        let result = job();
        enter(&self.host).map_err(failed("return to the host's network namespace"))?;
        result
    }
}

/// Turns an I/O error into a CNI error that names the step.
pub(crate) fn failed<E: Into<io::Error>>(step: &str) -> impl Fn(E) -> Failure {
    move |error| Failure::new(Code::IO, format!("cannot {step}: {}", error.into()))
}

/// Opens an rtnetlink socket in the current network namespace.
pub(crate) fn rtnetlink() -> Result<Netlink, Failure> {
    Netlink::open(SockProtocol::NetlinkRoute).map_err(failed("open a netlink socket"))
}

/// Creates and configures the veth pairs. Those of an existing attachment are only configured.
pub(crate) fn create(
    namespaces: &Namespaces,
    attachment: &Attachment,
    overhead: u32,
) -> Result<(), Failure> {
    let host = rtnetlink()?;
    for interface in &attachment.interfaces {
        let Interface { name, device, .. } = interface;
        if !attachment.existing {
            // An interrupted ADD may have left the pair with other addresses.
            delete_pair(&host, device)?;
            let step = format!("create the veth pair {device} with {name} in the pod");
            create_pair(&host, interface, &namespaces.pod).map_err(failed(&step))?;
        }
        isolate(device).map_err(failed(&format!("set the sysctls of {device}")))?;
        namespaces.in_pod(|| configure(interface, attachment.userspace, overhead))?;
    }
    Ok(())
}

/// Deletes a sandbox's veth pairs, if they exist.
pub(crate) fn delete(sandbox: &Sandbox) -> Result<(), Failure> {
    let (host, devices) = (rtnetlink()?, sandbox.devices());
    devices.iter().try_for_each(|d| delete_pair(&host, d))
}

fn delete_pair(host: &Netlink, device: &str) -> Result<(), Failure> {
    // Unlike the request, this lookup does not wait for the kernel's global rtnetlink lock.
    if if_nametoindex(device) == Err(nix::errno::Errno::ENODEV) {
        return Ok(());
    }
    let mut link = LinkMessage::default();
    link.attributes = vec![LinkAttribute::IfName(device.to_owned())];
    match host.request(RTM_DELLINK, 0, &bytes(&link)) {
        Err(error) if error.raw_os_error() != Some(ENODEV) => {
            Err(failed(&format!("delete {device}"))(error))
        }
        _ => Ok(()),
    }
}

fn create_pair(host: &Netlink, interface: &Interface, netns: &File) -> io::Result<()> {
    let end = |name: &str| {
        let mut link = LinkMessage::default();
        link.attributes = vec![
            LinkAttribute::IfName(name.to_owned()),
            LinkAttribute::Mtu(interface.mtu),
            // The default is one queue per CPU, which is slow to create.
            LinkAttribute::NumTxQueues(1),
            LinkAttribute::NumRxQueues(1),
        ];
        link
    };
    let mut peer = end(&interface.name);
    peer.attributes.extend([
        LinkAttribute::Address(interface.mac.to_vec()),
        LinkAttribute::NetNsFd(netns.as_raw_fd()),
    ]);
    let mut link = end(&interface.device);
    // Open vSwitch would set promiscuous mode itself, and then reconfigure all ports because a link has changed.
    link.header.flags = LinkFlags::Up | LinkFlags::Noarp | LinkFlags::Promisc;
    link.header.change_mask = link.header.flags;
    link.attributes.push(LinkAttribute::LinkInfo(vec![
        LinkInfo::Kind(InfoKind::Veth),
        LinkInfo::Data(InfoData::Veth(InfoVeth::Peer(peer))),
    ]));
    let flags = NLM_F_CREATE | NLM_F_EXCL;
    host.request(RTM_NEWLINK, flags, &bytes(&link)).map(drop)
}

/// Makes the host ignore what the pod sends, which would bypass port security and policies. The host sees these packets
/// with the userspace datapath, and whenever the device is not a port of Open vSwitch.
///
/// The device does no ARP, and reverse path filtering drops all IPv4 packets on a device without addresses.
fn isolate(device: &str) -> io::Result<()> {
    sysctl("ipv4", device, "rp_filter", "1")?;
    if_ipv6(sysctl("ipv6", device, "disable_ipv6", "1"))
}

fn configure(interface: &Interface, userspace: bool, overhead: u32) -> Result<(), Failure> {
    let name = interface.name.as_str();
    let socket = rtnetlink()?;
    let index = if_nametoindex(name).map_err(failed(&format!("find {name} in the pod")))?;
    let sysctls = ipv6_sysctls(interface);
    sysctls.map_err(failed(&format!("set the IPv6 sysctls of {name}")))?;
    if userspace {
        offload::turn_off(index).map_err(failed(&format!("turn off offloads on {name}")))?;
    }
    let mut link = LinkMessage::default();
    link.header.index = index;
    (link.header.flags, link.header.change_mask) = (LinkFlags::Up, LinkFlags::Up);
    let set_up = socket.request(RTM_SETLINK, 0, &bytes(&link));
    set_up.map_err(failed(&format!("set {name} up")))?;
    let flags = NLM_F_CREATE | NLM_F_REPLACE;
    for own in &interface.addresses {
        let added = socket.request(RTM_NEWADDR, flags, &bytes(&address(index, own.address)));
        added.map_err(failed(&format!("add {} to {name}", own.address)))?;
    }
    let mtu = interface.mtu.saturating_sub(overhead).max(IPV6_MINIMUM_MTU);
    let lower = (mtu < interface.mtu).then(|| RouteAttribute::Metrics(vec![RouteMetric::Mtu(mtu)]));
    let subnets = interface.addresses.iter().filter(|_| lower.is_some());
    let subnets = subnets.map(|own| (own.address.trunc(), on_link(index, own.address)));
    let routes = interface
        .routes
        .iter()
        .map(|own| (own.dst, route(index, own)));
    for (to, mut message) in subnets.chain(routes) {
        message.attributes.extend(lower.clone());
        let added = socket.request(RTM_NEWROUTE, flags, &bytes(&message));
        added.map_err(failed(&format!("add the route to {to}")))?;
    }
    Ok(())
}

/// The node-agent assigns unique addresses, so duplicate address detection would only delay the pod.
fn ipv6_sysctls(interface: &Interface) -> io::Result<()> {
    let set = |key, value| sysctl("ipv6", &interface.name, key, value);
    if_ipv6(set("accept_dad", "0"))?;
    if_ipv6(set("accept_ra", "0"))?;
    if interface.addresses.iter().any(|own| own.gateway.is_ipv6()) {
        set("disable_ipv6", "0")?;
    }
    Ok(())
}

/// Writes a sysctl only if it differs, because some writes wait for the rtnetlink lock.
fn sysctl(family: &str, device: &str, key: &str, value: &str) -> io::Result<()> {
    let path = format!("/proc/sys/net/{family}/conf/{device}/{key}");
    if std::fs::read_to_string(&path)?.trim() == value {
        return Ok(());
    }
    std::fs::write(path, value)
}

/// Ignores that a kernel without IPv6 has no IPv6 sysctls.
fn if_ipv6(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

fn family(ip: IpAddr) -> AddressFamily {
    match ip {
        IpAddr::V4(_) => AddressFamily::Inet,
        IpAddr::V6(_) => AddressFamily::Inet6,
    }
}

fn address(index: u32, address: IpNet) -> AddressMessage {
    let mut message = AddressMessage::default();
    message.header.family = family(address.addr());
    message.header.prefix_len = address.prefix_len();
    message.header.index = index;
    message.attributes = vec![AddressAttribute::Local(address.addr())];
    match address {
        IpNet::V4(v4) => {
            let broadcast = AddressAttribute::Broadcast(v4.broadcast());
            message.attributes.push(broadcast);
        }
        IpNet::V6(_) => message.header.flags = AddressHeaderFlags::Nodad,
    }
    message
}

/// A route that replaces the kernel's route to an address's subnet, or precedes it in IPv6.
fn on_link(index: u32, address: IpNet) -> RouteMessage {
    let (dst, gw) = (address.trunc(), address.addr());
    let mut message = route(index, &Route { dst, gw });
    message.header.scope = RouteScope::Link;
    message
        .attributes
        .retain(|attribute| !matches!(attribute, RouteAttribute::Gateway(_)));
    message
        .attributes
        .push(RouteAttribute::Priority(gw.is_ipv6().into()));
    message
}

/// The netlink message for a route.
pub(crate) fn route(index: u32, route: &Route) -> RouteMessage {
    let mut message = RouteMessage::default();
    message.header.address_family = family(route.gw);
    message.header.destination_prefix_length = route.dst.prefix_len();
    message.header.table = RouteHeader::RT_TABLE_MAIN;
    message.header.protocol = RouteProtocol::Boot;
    message.header.kind = RouteType::Unicast;
    message.attributes = vec![
        RouteAttribute::Gateway(RouteAddress::from(route.gw)),
        RouteAttribute::Oif(index),
    ];
    if route.dst.prefix_len() > 0 {
        let destination = RouteAttribute::Destination(route.dst.addr().into());
        message.attributes.push(destination);
    }
    message
}
