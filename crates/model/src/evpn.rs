//! EVPN networks and their VXLAN tunnel endpoints (VTEPs).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::Ipv4Addr;

use crate::address::Prefix;
pub use crate::compat::*;

/// The annotation of a NetworkAttachmentDefinition, such as `vtep=rack ip-vrf=200/65000:200 managed cidr=192.0.2.0/24`.
pub const ANNOTATION: &str = "noverlay.io/evpn";
/// The annotation with a Node's VTEP addresses.
pub const NODE_ANNOTATION: &str = "k8s.ovn.org/vteps";
/// The finalizer of a VTEP that a network uses.
pub const FINALIZER: &str = "k8s.ovn.org/vtep-protection";
/// VXLAN's UDP port.
pub const PORT: u16 = 4789;
/// The bytes that VXLAN over IPv4 adds to an IP packet.
pub const OVERHEAD: u32 = 50;

/// An IP-VRF or MAC-VRF.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Vrf {
    /// The VXLAN network identifier.
    pub vni: u32,
    /// Without it, FRR exports `AS:VNI` and imports `*:VNI`.
    pub route_target: Option<String>,
}

impl Vrf {
    /// Validates the fields, which become part of frr.conf.
    ///
    /// # Errors
    /// A sentence that starts with the field's name.
    pub fn new(vni: i64, route_target: Option<&str>) -> Result<Self, String> {
        let valid = u32::try_from(vni)
            .ok()
            .filter(|vni| (1..1 << 24).contains(vni));
        let target = |text: &str| {
            canonical_target(text).ok_or_else(|| {
                format!("routeTarget is {text:?}; allowed: AS:NUMBER, IPV4:NUMBER or *:NUMBER")
            })
        };
        Ok(Self {
            vni: valid.ok_or_else(|| format!("vni is {vni}; allowed: 1 to 16777215"))?,
            route_target: route_target.map(target).transpose()?,
        })
    }

    /// The route target to import.
    #[must_use]
    pub fn import(&self) -> String {
        self.route_target
            .clone()
            .unwrap_or_else(|| format!("*:{}", self.vni))
    }

    /// Whether it imports a route with this route target.
    #[must_use]
    pub fn imports(&self, target: &str) -> bool {
        let own = self.import();
        own.strip_prefix('*')
            .map_or(own == target, |number| target.ends_with(number))
    }

    fn parse(text: &str) -> Option<Self> {
        let mut parts = text.splitn(2, '/');
        Self::new(parts.next()?.parse().ok()?, parts.next()).ok()
    }
}

fn canonical_target(text: &str) -> Option<String> {
    let (owner, number) = text.split_once(':')?;
    let number: u32 = number.parse().ok()?;
    let (owner, is_long) = match owner.parse::<u32>() {
        Ok(asn) => (asn.to_string(), asn > u16::MAX.into()),
        Err(_) if owner == "*" => (owner.to_owned(), false),
        Err(_) => (owner.parse::<Ipv4Addr>().ok()?.to_string(), true),
    };
    (!is_long || number <= u16::MAX.into()).then(|| format!("{owner}:{number}"))
}

/// `spec.network.evpn`, with the settings of its VTEP.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Evpn {
    /// The VTEP's name.
    pub vtep: String,
    /// Routes between subnets.
    pub ip_vrf: Option<Vrf>,
    /// Bridges a Layer 2 network.
    pub mac_vrf: Option<Vrf>,
    /// Whether noverlay configures the VTEP's addresses.
    pub is_managed: bool,
    /// The VTEP's IPv4 ranges. Empty if it cannot be used.
    pub cidrs: Vec<Prefix>,
}

impl Evpn {
    /// Reads [`ANNOTATION`], and skips the words of later releases.
    #[must_use]
    pub fn of(annotations: &BTreeMap<String, String>) -> Option<Self> {
        let mut evpn = Self::default();
        for word in annotations.get(ANNOTATION)?.split(' ') {
            match word.split_once('=') {
                Some(("vtep", name)) => name.clone_into(&mut evpn.vtep),
                Some(("ip-vrf", text)) => evpn.ip_vrf = Some(Vrf::parse(text)?),
                Some(("mac-vrf", text)) => evpn.mac_vrf = Some(Vrf::parse(text)?),
                Some(("cidr", text)) => evpn.cidrs.push(text.parse().ok()?),
                _ => evpn.is_managed |= word == "managed",
            }
        }
        (evpn.vrfs().count() > 0).then_some(evpn)
    }

    /// The IP-VRF and the MAC-VRF.
    pub fn vrfs(&self) -> impl Iterator<Item = &Vrf> {
        self.ip_vrf.iter().chain(&self.mac_vrf)
    }
}

impl fmt::Display for Evpn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "vtep={}", self.vtep)?;
        for (key, vrf) in [("ip-vrf", &self.ip_vrf), ("mac-vrf", &self.mac_vrf)] {
            if let Some(vrf) = vrf {
                write!(f, " {key}={}", vrf.vni)?;
                vrf.route_target
                    .iter()
                    .try_for_each(|target| write!(f, "/{target}"))?;
            }
        }
        if self.is_managed {
            f.write_str(" managed")?;
        }
        self.cidrs
            .iter()
            .try_for_each(|cidr| write!(f, " cidr={cidr}"))
    }
}

/// A VTEP object.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Vtep {
    /// The creation time, in seconds since 1970.
    pub created: i64,
    /// Whether `spec.mode` is `Managed`.
    pub is_managed: bool,
    /// `spec.cidrs`.
    pub cidrs: Vec<Prefix>,
    /// Why the spec cannot be read.
    pub error: Option<String>,
}

/// A node's addresses by VTEP.
pub type Addresses = BTreeMap<String, Ipv4Addr>;

/// What a Node object shows about VTEPs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeVteps {
    /// The value of [`NODE_ANNOTATION`].
    pub recorded: Addresses,
    /// The host's addresses that [`crate::node::Node`] lacks, such as those on `lo`.
    pub other_addresses: BTreeSet<std::net::IpAddr>,
}

/// The device with the addresses of managed VTEPs.
pub const VTEP_DEVICE: &str = "ovn-k8s-vtep";

/// The devices of one network.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Device {
    /// The IP-VRF's bridge.
    IpBridge,
    /// Its VXLAN port.
    IpVxlan,
    /// The MAC-VRF's bridge.
    MacBridge,
    /// Its VXLAN port.
    MacVxlan,
    /// Its port on the integration bridge.
    MacPort,
}

impl Device {
    /// The name without the network's ID.
    #[must_use]
    pub const fn prefix(self) -> &'static str {
        match self {
            Self::IpBridge => "ovn-k8s-ib",
            Self::IpVxlan => "ovn-k8s-ix",
            Self::MacBridge => "ovn-k8s-lb",
            Self::MacVxlan => "ovn-k8s-lx",
            Self::MacPort => "ovn-k8s-lp",
        }
    }

    /// The name in the network with this ID.
    #[must_use]
    pub fn name(self, id: u16) -> String {
        format!("{}{id}", self.prefix())
    }

    /// The inverse of [`Self::name`].
    #[must_use]
    pub fn parse(name: &str) -> Option<(Self, u16)> {
        let all = [
            Self::IpBridge,
            Self::IpVxlan,
            Self::MacBridge,
            Self::MacVxlan,
            Self::MacPort,
        ];
        all.into_iter()
            .find_map(|device| Some((device, name.strip_prefix(device.prefix())?.parse().ok()?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_annotation_round_trips() {
        let text = "vtep=rack ip-vrf=200/65000:200 mac-vrf=7 managed cidr=192.0.2.0/24";
        let read = |text: &str| Evpn::of(&[(ANNOTATION.to_owned(), text.to_owned())].into());
        assert_eq!(read(text).unwrap().to_string(), text);
        for bad in [
            "vtep=a",
            "ip-vrf=0",
            "ip-vrf=1/1:1\nexit",
            "ip-vrf=1/70000:70000",
        ] {
            assert_eq!(read(bad), None, "{bad}");
        }
    }

    #[test]
    fn a_wildcard_matches_the_whole_number() {
        let automatic = Vrf::new(200, None).unwrap();
        assert!(automatic.imports("65001:200") && !automatic.imports("65001:1200"));
        let explicit = Vrf::new(200, Some("065000:07")).unwrap();
        assert!(explicit.imports("65000:7") && !explicit.imports("65001:7"));
    }
}
