//! The bridges and VXLAN devices of EVPN networks, and the addresses of managed VTEPs.
//!
//! Invariant: a VXLAN device is up only while its bridge is in the network's VRF.

mod floods;
mod redirect;
mod stations;
mod suppression;

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr};

use model::evpn::{Device, PORT, VTEP_DEVICE};
use model::kernel::LinkFact;
use netlink_packet_route::link::LinkMessage;
use rtnetlink::{Handle, LinkBridge, LinkBridgePort, LinkDummy, LinkUnspec, LinkVxlan};
use tokio::task::JoinHandle;

pub use self::stations::Stations;
use crate::dump;
use crate::write::DEADLINE;

/// The outer header gets the inner one's DSCP.
const INHERIT_TOS: u8 = 1;

/// The bridge and the VXLAN device of one VNI.
#[derive(Debug, Clone)]
pub struct Vni<'a> {
    bridge: String,
    vxlan: String,
    port: Option<String>,
    number: u32,
    local: Ipv4Addr,
    vrf: &'a str,
    mtu: u32,
}

impl<'a> Vni<'a> {
    /// That of the IP-VRF or MAC-VRF of the network with this ID.
    #[must_use]
    pub fn new(
        id: u16,
        is_mac_vrf: bool,
        number: u32,
        local: Ipv4Addr,
        vrf: &'a str,
        mtu: u32,
    ) -> Self {
        let (bridge, vxlan) = if is_mac_vrf {
            (Device::MacBridge, Device::MacVxlan)
        } else {
            (Device::IpBridge, Device::IpVxlan)
        };
        Self {
            bridge: bridge.name(id),
            vxlan: vxlan.name(id),
            port: is_mac_vrf.then(|| Device::MacPort.name(id)),
            number,
            local,
            vrf,
            mtu,
        }
    }

    /// Records the settings that need a new device.
    fn alias(&self) -> String {
        format!("{}{} at {}", alias_start(self.number), self.vrf, self.local)
    }

    /// Whether this is one of its devices.
    #[must_use]
    pub fn owns(&self, link: &LinkFact) -> bool {
        [&self.bridge, &self.vxlan].contains(&&link.name) && link.alias == self.alias()
    }
}

fn alias_start(vni: u32) -> String {
    format!("VNI {vni} of ")
}

/// A netlink connection and the current links, for one pass.
#[derive(Debug)]
pub struct Kernel {
    handle: Handle,
    task: JoinHandle<()>,
    links: Vec<LinkFact>,
}

impl Drop for Kernel {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn links() -> io::Result<Vec<LinkFact>> {
    tokio::task::spawn_blocking(dump::links)
        .await?
        .map_err(io::Error::other)
}

async fn request<T>(
    device: &str,
    request: impl Future<Output = Result<T, rtnetlink::Error>>,
) -> io::Result<T> {
    let result = tokio::time::timeout(DEADLINE, request).await?;
    result.map_err(|error| io::Error::other(format!("cannot configure device {device}: {error}")))
}

#[expect(
    clippy::missing_errors_doc,
    reason = "each method fails if the kernel refuses a request"
)]
impl Kernel {
    /// Connects and reads the links.
    pub async fn open() -> io::Result<Self> {
        let links = links().await?;
        let (connection, handle, _) = rtnetlink::new_connection()?;
        Ok(Self {
            handle,
            task: tokio::spawn(connection),
            links,
        })
    }

    /// Whether the host has any EVPN device.
    #[must_use]
    pub fn has_devices(&self) -> bool {
        self.links
            .iter()
            .any(|link| link.name == VTEP_DEVICE || Device::parse(&link.name).is_some())
    }

    /// The ID of the network that has a device for this VNI.
    #[must_use]
    pub fn id_of(&self, vni: u32) -> Option<u16> {
        let start = alias_start(vni);
        let mut links = self
            .links
            .iter()
            .filter(|link| link.alias.starts_with(&start));
        links.find_map(|link| Some(Device::parse(&link.name)?.1))
    }

    fn link(&self, name: &str) -> io::Result<LinkFact> {
        let found = self.links.iter().find(|link| link.name == name).cloned();
        found.ok_or_else(|| io::Error::other(format!("device {name} does not exist")))
    }

    /// Deletes the bridges and VXLAN devices that `keeps` rejects. It gets the network's ID and the link.
    pub async fn prune(&mut self, keeps: impl Fn(u16, &LinkFact) -> bool) -> io::Result<()> {
        for kind in [
            Device::IpVxlan,
            Device::MacVxlan,
            Device::IpBridge,
            Device::MacBridge,
        ] {
            let is_surplus = |link: &mut LinkFact| {
                Device::parse(&link.name).is_some_and(|(own, id)| own == kind && !keeps(id, link))
            };
            for link in Vec::from_iter(self.links.extract_if(.., is_surplus)) {
                // zebra 10.3 crashes if a VXLAN device disappears while it has routes.
                self.set_down(&link).await?;
                request(&link.name, self.handle.link().del(link.index).execute()).await?;
            }
        }
        Ok(())
    }

    async fn set_down(&self, link: &LinkFact) -> io::Result<()> {
        let down = LinkUnspec::new_with_index(link.index).down().build();
        request(&link.name, self.handle.link().set(down).execute()).await
    }

    async fn create(&mut self, name: &str, message: LinkMessage) -> io::Result<LinkFact> {
        if self.link(name).is_err() {
            request(name, self.handle.link().add(message).execute()).await?;
            self.links = links().await?;
        }
        self.link(name)
    }

    /// Gives the VTEP device exactly these addresses.
    pub async fn set_addresses(&mut self, wanted: &BTreeSet<Ipv4Addr>) -> io::Result<()> {
        if wanted.is_empty() {
            let Ok(link) = self.link(VTEP_DEVICE) else {
                return Ok(());
            };
            return request(VTEP_DEVICE, self.handle.link().del(link.index).execute()).await;
        }
        let link = self
            .create(VTEP_DEVICE, LinkDummy::new(VTEP_DEVICE).up().build())
            .await?;
        if !link.up {
            request(
                VTEP_DEVICE,
                self.handle
                    .link()
                    .set(LinkUnspec::new_with_index(link.index).up().build())
                    .execute(),
            )
            .await?;
        }
        let mut missing = wanted.clone();
        for found in &link.addresses {
            if matches!(found.ip, IpAddr::V4(ip) if !missing.remove(&ip)) {
                let message = self
                    .handle
                    .address()
                    .add(link.index, found.ip, found.len)
                    .message_mut()
                    .clone();
                request(VTEP_DEVICE, self.handle.address().del(message).execute()).await?;
            }
        }
        for ip in missing {
            let mut add = self.handle.address().add(link.index, ip.into(), 32);
            add.message_mut().attributes.retain(|attribute| {
                !matches!(
                    attribute,
                    netlink_packet_route::address::AddressAttribute::Broadcast(_)
                )
            });
            request(VTEP_DEVICE, add.execute()).await?;
        }
        Ok(())
    }

    /// Creates or repairs a VNI's devices.
    pub async fn ensure(&mut self, vni: &Vni<'_>) -> io::Result<()> {
        let vrf = match self.link(vni.vrf) {
            Ok(vrf) => vrf,
            Err(error) => {
                self.prune(|_, link| !vni.owns(link)).await?;
                return Err(error);
            }
        };
        // Other VTEPs learn this address with the routes, so it must survive a reboot.
        let mac = [&[0x0a, 0x59][..], &vni.local.octets()].concat();
        let bridge = LinkBridge::new(&vni.bridge)
            .down()
            .address(mac.clone())
            .mcast_snooping(false);
        let bridge = self.create(&vni.bridge, bridge.build()).await?;
        self.attach(&bridge, &vrf, vni).await?;
        let vxlan = LinkVxlan::new(&vni.vxlan, vni.number)
            .local(vni.local)
            .port(PORT)
            .learning(false)
            .tos(INHERIT_TOS)
            .address(mac);
        let vxlan = self.create(&vni.vxlan, vxlan.build()).await?;
        if vni.port.is_none() && vxlan.master != Some(bridge.index) {
            redirect::install(&self.handle, &vxlan, &bridge).await?;
        }
        self.attach(&vxlan, &bridge, vni).await?;
        suppression::turn_off(&self.handle, &vxlan).await?;
        match &vni.port {
            Some(port) => self.attach(&self.link(port)?, &bridge, vni).await,
            None => Ok(()),
        }
    }

    /// A new link goes up last, so that an interrupted call is repeated.
    async fn attach(&self, link: &LinkFact, parent: &LinkFact, vni: &Vni<'_>) -> io::Result<()> {
        if (link.up, link.master, link.mtu) == (true, Some(parent.index), vni.mtu) {
            return Ok(());
        }
        let (links, change) = (self.handle.link(), || {
            LinkUnspec::new_with_index(link.index)
        });
        request(
            &link.name,
            links
                .set(
                    change()
                        .controller(parent.index)
                        .mtu(vni.mtu)
                        .alias(vni.alias())
                        .build(),
                )
                .execute(),
        )
        .await?;
        if parent.name == vni.bridge {
            // A learned gateway MAC would be advertised by every node.
            let port = LinkBridgePort::new(link.index).learning(false);
            request(&link.name, links.set_port(port.build()).execute()).await?;
        }
        request(&link.name, links.set(change().up().build()).execute()).await
    }
}
