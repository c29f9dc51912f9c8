//! Every transport that a network can have, and each decision that depends on it.
//!
//! Invariant: these methods match without a wildcard, and other crates ask them instead of matching. The compiler therefore
//! names each decision that a new transport needs.

use std::collections::BTreeMap;

use crate::evpn::{self, Evpn};
use crate::network::{MissingRoute, NoOverlay, Routing, Transport};
use crate::user_network::{ClusterUserDefinedNetwork, UserTransport};

/// How the pods of different nodes reach each other.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum NetworkTransport {
    /// OVN's tunnels.
    Geneve,
    /// The physical network's routes.
    NoOverlay(NoOverlay),
    /// The host's VXLAN devices, with BGP EVPN.
    Evpn(Evpn),
}

/// The headers that a transport adds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Encapsulation {
    /// The protocol's name.
    pub protocol: &'static str,
    /// The bytes by which the pod MTU must be below the uplink's.
    pub overhead: u32,
}

impl NetworkTransport {
    /// The transport of an object that has no other than [`UserTransport`] can express. An unreadable one counts as Geneve.
    #[must_use]
    pub fn of(object: &ClusterUserDefinedNetwork) -> Self {
        let network = object.network.as_ref();
        network.map_or(Self::Geneve, |network| network.transport.transport().into())
    }

    /// The inverse of [`Self::annotation`].
    #[must_use]
    pub fn from_annotations(annotations: &BTreeMap<String, String>) -> Option<Self> {
        Evpn::of(annotations).map(Self::Evpn)
    }

    /// The annotation in which a NetworkAttachmentDefinition stores it, if `spec.config` is not enough.
    #[must_use]
    pub fn annotation(&self) -> Option<(String, String)> {
        match self {
            Self::Geneve | Self::NoOverlay(_) => None,
            Self::Evpn(settings) => Some((evpn::ANNOTATION.to_owned(), settings.to_string())),
        }
    }

    /// Its name in `spec.network.transport`.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Geneve => "Geneve",
            Self::NoOverlay(_) => "NoOverlay",
            Self::Evpn(_) => "EVPN",
        }
    }

    /// What OVN does with a packet for another node: it tunnels it, or routes it out of the node's topology.
    #[must_use]
    pub const fn in_ovn(&self) -> UserTransport {
        let options = match self {
            Self::Geneve => return UserTransport::Geneve,
            Self::NoOverlay(options) => *options,
            Self::Evpn(_) => NoOverlay {
                outbound_snat: false,
                routing: Routing::Unmanaged,
                missing_route: MissingRoute::Forward,
            },
        };
        UserTransport::NoOverlay {
            outbound_snat: options.outbound_snat,
            routing: options.routing,
        }
    }

    /// The headers that OVN adds.
    #[must_use]
    pub const fn ovn_encapsulation(&self) -> Option<Encapsulation> {
        match self {
            Self::Geneve => Some(Encapsulation {
                protocol: "Geneve",
                overhead: 100,
            }),
            Self::NoOverlay(_) | Self::Evpn(_) => None,
        }
    }

    /// The headers that the host adds.
    #[must_use]
    pub const fn host_encapsulation(&self) -> Option<Encapsulation> {
        match self {
            Self::Geneve | Self::NoOverlay(_) => None,
            Self::Evpn(_) => Some(Encapsulation {
                protocol: "VXLAN",
                overhead: evpn::OVERHEAD,
            }),
        }
    }

    /// Whether a running network can change to another transport.
    #[must_use]
    pub const fn can_change(&self) -> bool {
        match self {
            Self::Geneve | Self::NoOverlay(_) => true,
            Self::Evpn(_) => false,
        }
    }

    /// Whether a Layer 2 network can have it.
    #[must_use]
    pub const fn supports_layer2(&self) -> bool {
        match self {
            Self::Geneve | Self::Evpn(_) => true,
            Self::NoOverlay(_) => false,
        }
    }

    /// Whether its traffic never uses the default VRF, whatever is advertised. That also excludes EgressIPs.
    #[must_use]
    pub const fn stays_in_own_vrf(&self) -> bool {
        match self {
            Self::Geneve | Self::NoOverlay(_) => false,
            Self::Evpn(_) => true,
        }
    }

    /// Whether it reaches remote pods through a bridge, so that nodes have no routes to each other's subnets.
    #[must_use]
    pub const fn is_bridged(&self) -> bool {
        match self {
            Self::Geneve | Self::NoOverlay(_) => false,
            Self::Evpn(settings) => settings.mac_vrf.is_some(),
        }
    }

    /// The settings for VTEPs, VXLAN devices and the EVPN address family.
    #[must_use]
    pub const fn evpn(&self) -> Option<&Evpn> {
        match self {
            Self::Geneve | Self::NoOverlay(_) => None,
            Self::Evpn(settings) => Some(settings),
        }
    }
}

impl From<Transport> for NetworkTransport {
    fn from(transport: Transport) -> Self {
        match transport {
            Transport::Geneve => Self::Geneve,
            Transport::NoOverlay(options) => Self::NoOverlay(options),
        }
    }
}
