//! Lists all links, including pods' devices, with what decides whether packets may bypass them.

use std::collections::{BTreeMap, BTreeSet};

use crate::dump::{self, DumpError};
use crate::message::{attributes, number};

const GET_LINK: u16 = 18;
const GET_QDISC: u16 = 38;
/// The sizes of `struct ifinfomsg` and `struct tcmsg`.
const LINK_HEADER: usize = 16;
const QDISC_HEADER: usize = 20;
const IFLA_ADDRESS: u16 = 1;
const IFLA_IFNAME: u16 = 3;
const IFLA_LINK: u16 = 5;
const IFLA_QDISC: u16 = 6;
const IFLA_MASTER: u16 = 10;
const IFLA_LINKINFO: u16 = 18;
const IFLA_LINK_NETNSID: u16 = 37;
const IFLA_TARGET_NETNSID: u16 = 46;
const IFLA_INFO_KIND: u16 = 1;
const ARPHRD_ETHER: u16 = 1;
/// The parent of the qdiscs `ingress` and `clsact`.
const TC_H_INGRESS: u32 = 0xffff_fff1;

/// A link.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Device {
    /// Its index.
    pub index: u32,
    /// Its name.
    pub name: String,
    /// Such as `veth` or `bond`. It is empty for hardware.
    pub kind: String,
    /// The index of its bond, bridge, VRF or Open vSwitch datapath.
    pub master: Option<u32>,
    /// Whether its frames have Ethernet headers.
    pub is_ethernet: bool,
    /// Whether its peer or lower device is in another network namespace.
    pub leads_elsewhere: bool,
    /// Whether a qdisc queues the packets that it sends.
    pub has_queue: bool,
    /// Whether it has a qdisc for tc filters.
    pub has_filters: bool,
}

/// Lists the links. It blocks.
///
/// # Errors
/// If the kernel does not give the whole list.
pub fn list() -> Result<Vec<Device>, DumpError> {
    let filtered = dump::collect(GET_QDISC, &[0; QDISC_HEADER], "qdiscs", |qdisc| {
        let parent = number(qdisc.get(12..16)?)?;
        number(qdisc.get(4..8)?).filter(|_| parent == TC_H_INGRESS)
    })?;
    let filtered = BTreeSet::from_iter(filtered);
    dump::collect(GET_LINK, &[0; LINK_HEADER], "links", |link| {
        let mut device = decode(link)?;
        device.has_filters = filtered.contains(&device.index);
        Some(device)
    })
}

/// The MAC addresses of these veth devices' peers in other network namespaces. A peer that cannot be read is left out. It blocks.
///
/// # Errors
/// If the kernel does not list this namespace's links.
pub fn peer_macs(names: &BTreeSet<String>) -> Result<BTreeMap<String, [u8; 6]>, DumpError> {
    fn find(link: &[u8], wanted: u16) -> Option<&[u8]> {
        let mut all = attributes(link.get(LINK_HEADER..)?).flatten();
        all.find(|(kind, _)| *kind == wanted)
            .map(|(_, value)| value)
    }
    let peers = dump::collect(GET_LINK, &[0; LINK_HEADER], "links", |link| {
        let name = Some(text(find(link, IFLA_IFNAME)?)).filter(|name| names.contains(name))?;
        Some((
            name,
            number(find(link, IFLA_LINK_NETNSID)?)?,
            number(find(link, IFLA_LINK)?)?,
        ))
    })?;
    let macs = peers.into_iter().filter_map(|(name, namespace, index)| {
        let request = [
            &[0; LINK_HEADER][..],
            &8_u16.to_ne_bytes(),
            &IFLA_TARGET_NETNSID.to_ne_bytes(),
            &namespace.to_ne_bytes(),
        ]
        .concat();
        let found = dump::collect(GET_LINK, &request, "links", |link| {
            find(link, IFLA_ADDRESS)
                .filter(|_| link.get(4..8).and_then(number) == Some(index))?
                .try_into()
                .ok()
        });
        Some((name, found.ok()?.pop()?))
    });
    Ok(macs.collect())
}

fn text(value: &[u8]) -> String {
    String::from_utf8_lossy(value)
        .trim_end_matches('\0')
        .to_owned()
}

fn decode(link: &[u8]) -> Option<Device> {
    let mut device = Device {
        index: number(link.get(4..8)?)?,
        is_ethernet: link.get(2..4)? == ARPHRD_ETHER.to_ne_bytes(),
        ..Device::default()
    };
    for (kind, value) in attributes(link.get(LINK_HEADER..)?).flatten() {
        match kind {
            IFLA_IFNAME => device.name = text(value),
            IFLA_QDISC => device.has_queue = !["noqueue", "noop"].contains(&&*text(value)),
            IFLA_MASTER => device.master = number(value),
            IFLA_LINK_NETNSID => device.leads_elsewhere = true,
            IFLA_LINKINFO => {
                let mut details = attributes(value).flatten();
                let name = details.find(|(kind, _)| *kind == IFLA_INFO_KIND);
                device.kind = name.map(|(_, name)| text(name)).unwrap_or_default();
            }
            _ => {}
        }
    }
    Some(device)
}
