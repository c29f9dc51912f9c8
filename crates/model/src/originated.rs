//! Routes that FRR advertises only while the node-agent keeps them in the kernel: the ranges of border nodes, and the addresses
//! of Layer 2 pods. Annotations of a RouteAdvertisements ask for them.

use std::collections::BTreeMap;

use crate::network::{Network, Routing, Topology};
use crate::selector::{LabelSelector, text};

/// A label selector. Only these nodes advertise the Layer 3 networks, and each advertises their whole ranges.
pub const BORDER_NODES: &str = "noverlay.io/border-nodes";
/// If `true`, each node advertises a host route for each of its pods on a Layer 2 network.
pub const POD_ADDRESSES: &str = "noverlay.io/advertise-pod-addresses";
/// The most host routes of one node, network and IP family.
pub const MAX_POD_ROUTES: usize = 256;
/// The protocol number of the kernel routes.
pub const PROTOCOL: u8 = 79;
/// FRR advertises a range whose kernel route has this metric. It is above the kernel's defaults, so a node's own subnet wins.
pub const ADVERTISED_METRIC: u32 = 7900;

/// The annotations of one RouteAdvertisements.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Options {
    /// [`BORDER_NODES`].
    pub border_nodes: Option<LabelSelector>,
    /// [`POD_ADDRESSES`].
    pub pod_addresses: bool,
}

impl Options {
    /// Reads the annotations.
    ///
    /// # Errors
    /// If a value is invalid.
    pub fn of(annotations: &BTreeMap<String, String>) -> Result<Self, String> {
        let invalid = |key: &str, value: &str, allowed: &str| {
            let value = crate::text::abridged(value, 200);
            format!("annotation {key}: {value:?} is invalid; {allowed}")
        };
        let selector = |value: &String| {
            text::parse(value).ok_or_else(|| invalid(BORDER_NODES, value, text::ALLOWED))
        };
        Ok(Self {
            border_nodes: annotations.get(BORDER_NODES).map(selector).transpose()?,
            pod_addresses: match annotations.get(POD_ADDRESSES).map(String::as_str) {
                None | Some("false") => false,
                Some("true") => true,
                Some(other) => return Err(invalid(POD_ADDRESSES, other, "allowed: true, false")),
            },
        })
    }
}

/// Why a network cannot have border nodes.
#[must_use]
pub fn border_obstacle(network: &Network, is_isolation_loose: bool) -> Option<&'static str> {
    match (network.topology, network.transport.routing()) {
        (Topology::Layer2, _) => Some("it is a Layer 2 network"),
        (Topology::Layer3, Some(Routing::Unmanaged)) => {
            Some("its routing is unmanaged, so every node must advertise its own subnet")
        }
        // FRR would leak the range into the other networks' VRFs, where only ACLs could block it.
        (Topology::Layer3, None) if is_isolation_loose => {
            Some("it uses Geneve, and advertised-udn-isolation-mode is loose")
        }
        (Topology::Layer3, Some(Routing::Managed) | None) => None,
    }
}

/// Whether a network's inbound packets may take a second hop that a host route would save.
#[must_use]
pub fn can_have_pod_routes(network: &Network) -> bool {
    network.topology == Topology::Layer2 && network.transport.no_overlay().is_none()
}
