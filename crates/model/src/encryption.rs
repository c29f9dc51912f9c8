//! What nodes tell each other about WireGuard, and what a node's kernel holds for it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use crate::address::{Family, Prefix};
use crate::route::TableId;

/// The Node annotation with the node's [`State`]. Only its node-agent writes it.
pub const STATE: &str = "noverlay.io/wireguard";
/// The Node annotation whose change rotates the keys of all nodes.
pub const ROTATE: &str = "noverlay.io/rotate-wireguard-keys";
/// The common part of the devices' names.
pub const DEVICE_PREFIX: &str = "noverlay-wg";
/// The UDP ports of the two devices.
pub const PORTS: [u16; 2] = [6082, 6083];
/// The routing table for other nodes' pods.
pub const POD_TABLE: TableId = 8;
/// The routing table for other nodes' hosts.
pub const HOST_TABLE: TableId = 9;
/// The routing table for a host's marked UDP packets over IPv6. The kernel cannot learn a path MTU for a route that a mark selects, and
/// the pod may be on a Geneve network, so these routes have IPv6's minimum.
pub const SMALL_TABLE: TableId = 6;
/// The MTU of its routes.
pub const SMALL_MTU: u32 = 1280;
/// All three tables.
pub const TABLES: &[TableId] = &[POD_TABLE, HOST_TABLE, SMALL_TABLE];

/// A public key.
pub type Key = [u8; 32];

/// The bytes that WireGuard adds to a packet on an underlay of this family.
#[must_use]
pub const fn overhead(underlay: Family) -> u32 {
    match underlay {
        Family::V4 => 60,
        Family::V6 => 80,
    }
}

/// Counts the rotations. A device has one key, so consecutive generations use different devices.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Generation(pub u32);

impl Generation {
    /// The name of its device.
    #[must_use]
    pub fn device(self) -> String {
        format!("{DEVICE_PREFIX}{}", self.0 % 2)
    }

    /// The port of its device.
    #[must_use]
    pub const fn port(self) -> u16 {
        let [even, odd] = PORTS;
        if self.0.is_multiple_of(2) { even } else { odd }
    }
}

/// How far a node has turned encryption on. Each step includes the earlier ones.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Step {
    /// It has no device.
    #[default]
    Off,
    /// It can receive encrypted packets.
    Prepared,
    /// It encrypts what it sends.
    Sending,
    /// It drops pod traffic that is not encrypted.
    Guarded,
}

impl Step {
    /// All steps, in order.
    pub const ALL: &[Self] = &[Self::Off, Self::Prepared, Self::Sending, Self::Guarded];

    /// The name in the annotation.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Off => "Off",
            Self::Prepared => "Prepared",
            Self::Sending => "Sending",
            Self::Guarded => "Guarded",
        }
    }
}

/// What a node publishes. Without the annotation, it has the default.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct State {
    /// Whether its configuration asks for encryption.
    pub is_wanted: bool,
    /// The step that it has completed.
    pub step: Step,
    /// The key of each of its devices.
    pub keys: BTreeMap<Generation, Key>,
    /// The oldest generation that it still sends with.
    pub sends: Generation,
    /// The last value of [`ROTATE`] that it has acted on.
    pub rotated: Option<String>,
}

/// Another node on one device.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Peer {
    /// Where its device listens.
    pub endpoint: Option<SocketAddr>,
    /// The addresses that it may send from, and that lead to it.
    pub allowed: BTreeSet<Prefix>,
    /// The time since the last handshake. Only the kernel sets this and the counters.
    pub handshake_age: Option<Duration>,
    /// The bytes of its valid packets.
    pub received: u64,
    /// The bytes sent to it.
    pub sent: u64,
}

impl Peer {
    /// A peer without traffic.
    #[must_use]
    pub const fn new(endpoint: Option<SocketAddr>, allowed: BTreeSet<Prefix>) -> Self {
        Self {
            endpoint,
            allowed,
            handshake_age: None,
            received: 0,
            sent: 0,
        }
    }

    /// Whether it has a session. Keepalives cause a handshake at least every 150 s, and a session ends after 180 s.
    #[must_use]
    pub fn has_session(&self) -> bool {
        self.handshake_age.is_some_and(|age| age.as_secs() < 180)
    }
}

/// The peers of one device.
pub type Peers = BTreeMap<Key, Peer>;

/// Where a route in one of [`TABLES`] leads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Target {
    /// Into a device. The host's own packets get this source.
    Device(Generation, Option<IpAddr>),
    /// To the next ip rule.
    Throw,
}

/// What an ip rule does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Action {
    /// It looks the packet up in a table.
    Lookup(TableId),
    /// It continues at this preference.
    Goto(u32),
    /// It drops the packet.
    Drop,
}

/// One condition of an ip rule.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Selector {
    /// The source address.
    From(Prefix),
    /// The destination address.
    To(Prefix),
    /// The device that the packet arrived on, or `lo` for the host's own.
    Input(String),
    /// The packet's mark.
    Mark(u32),
    /// The UDP destination port.
    UdpPort(u16),
}

/// An ip rule: its family, preference, conditions and action.
pub type Rule = (Family, u32, Vec<Selector>, Action);

/// The routes and rules that lead into the devices.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Routing {
    /// The routes, by table and destination.
    pub routes: BTreeMap<(TableId, Prefix), Target>,
    /// What must not leave the table, even if a device disappears with its routes.
    pub unreachable: BTreeSet<(TableId, Prefix)>,
    /// The rules.
    pub rules: BTreeSet<Rule>,
}
