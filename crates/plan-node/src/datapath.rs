//! The variants of build mode's datapath.
//!
//! Invariant: planners match on these values without a wildcard, and compare neither the transport nor the gateway mode.
//! The compiler therefore finds each place that a new variant affects.

use model::Network;
use model::gateway::GatewayMode;
use model::network::{Topology, Transport};
use model::path::PodPath;
use model::user_network::CUDN_PREFIX;

/// How one network's packets travel on one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Datapath {
    pub(crate) exit: Exit,
    pub(crate) carrier: Carrier,
    pub(crate) bypass: Option<Bypass>,
}

/// What forwards the pod traffic that leaves OVN.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exit {
    /// The gateway router, through the external bridge.
    GatewayRouter,
    /// The kernel, behind the management port.
    Host,
}

impl Exit {
    pub(crate) const fn of(mode: GatewayMode) -> Self {
        match mode {
            GatewayMode::Shared => Self::GatewayRouter,
            GatewayMode::Local => Self::Host,
        }
    }

    pub(crate) const fn is_host(self) -> bool {
        match self {
            Self::GatewayRouter => false,
            Self::Host => true,
        }
    }

    pub(crate) const fn pod_path(self) -> PodPath {
        match self {
            Self::GatewayRouter => PodPath::Direct,
            Self::Host => PodPath::Host,
        }
    }
}

/// What carries packets to the pods of other nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Carrier {
    /// OVN's tunnels.
    Geneve,
    /// The routes of the default VRF.
    Underlay,
    /// The routes of the network's own VRF: VRF-lite, or an EVPN IP-VRF.
    OwnVrf,
    /// The host's bridge of an EVPN Layer 2 network.
    MacVrf,
}

impl Carrier {
    pub(crate) fn of(network: &Network) -> Self {
        let advertised = network.advertised;
        let has_own_vrf =
            advertised.own_vrf && !advertised.default_vrf && !network.name.is_default();
        match network.transport {
            Transport::Geneve => Self::Geneve,
            Transport::NoOverlay(_) if network.topology == Topology::Layer2 => Self::MacVrf,
            Transport::NoOverlay(_) if has_own_vrf => Self::OwnVrf,
            Transport::NoOverlay(_) => Self::Underlay,
        }
    }

    /// Whether each remote node's subnet needs a BGP route. Otherwise OVN leads to all pods.
    pub(crate) const fn is_routed(self) -> bool {
        match self {
            Self::Geneve | Self::MacVrf => false,
            Self::Underlay | Self::OwnVrf => true,
        }
    }
}

/// How pod-to-pod traffic avoids conntrack outside the pods' ports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Bypass {
    /// A second router beside the gateway router.
    Router,
    /// Stateless ACLs on the management port, and `notrack` in the host.
    Untracked,
}

/// Whether the network stays isolated without an advertisement, because its transport has changed.
///
/// Its BGP routes come and go at other moments than the advertisement. A tenant chooses its own subnets, so they count only while granted.
pub(crate) fn stays_isolated(network: &Network) -> bool {
    let is_administrators =
        network.name.is_default() || network.name.as_str().starts_with(CUDN_PREFIX);
    is_administrators && network.tunneling.original.is_some()
}
