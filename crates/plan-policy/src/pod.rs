//! What policies need to know about pods and their switch ports.

use std::collections::BTreeSet;
use std::net::IpAddr;

use model::{Family, NetworkName, ObjectKey};

use crate::policy::Protocol;
use crate::selector::Labels;

/// A pod on any node that has not completed and does not use the host's network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pod {
    /// The namespace and name.
    pub key: ObjectKey,
    /// The labels.
    pub labels: Labels,
    /// The primary network.
    pub network: NetworkName,
    /// The addresses on the primary network.
    pub addresses: Box<[IpAddr]>,
    /// When the pod got the addresses, in Unix seconds. If several pods list an address, it belongs to the latest.
    pub attached_at: i64,
    /// The container ports that have a name.
    pub ports: Box<[NamedPort]>,
}

impl Pod {
    /// The numbers of the container ports with this protocol and name.
    pub(crate) fn port_numbers(&self, protocol: Protocol, name: &str) -> impl Iterator<Item = u16> {
        let ports = self.ports.iter();
        let named = ports.filter(move |port| port.protocol == protocol && &*port.name == name);
        named.map(|port| port.number)
    }
}

/// A container port with a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamedPort {
    /// The name.
    pub name: Box<str>,
    /// The protocol.
    pub protocol: Protocol,
    /// The number.
    pub number: u16,
}

/// The UUID of a logical switch port.
pub type PortId = [u8; 16];

/// The logical switch port of a local pod on its primary network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SwitchPort {
    /// The port's name.
    pub name: String,
    /// The network.
    pub network: NetworkName,
    /// The families of the port's addresses.
    pub families: BTreeSet<Family>,
}
