//! The node's configuration, and the last read of each source.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use model::gateway::{BgpDefault, GatewayMode};
use model::kernel::LinkFact;
use model::node::Node;
use model::ovs::BridgeFact;
use model::{Network, NetworkName, NodeName, Prefix};

use super::Undeclared;

/// What the configuration says of the node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeConfig {
    /// The node.
    pub node: NodeName,
    /// Source: `[gateway] interface`.
    pub bridge: String,
    /// Source: `[gateway] next-hop`.
    pub next_hops: Vec<IpAddr>,
    /// Source: `[gateway] mode`.
    pub mode: GatewayMode,
    /// First and last port. Source: `[gateway] ephemeral-port-range`.
    pub ephemeral_port_range: (u16, u16),
    /// Source: `[gateway] bgp-default`.
    pub bgp_default: BgpDefault,
    /// Source: `[gateway] v4-masquerade-subnet`, `v6-masquerade-subnet`.
    pub masquerade_subnets: Vec<Prefix>,
    /// Source: `[ovnkubernetesfeature] advertised-udn-isolation-mode`.
    pub strict_isolation: bool,
    /// Source: `[kubernetes] service-cidrs`.
    pub service_cidrs: Vec<Prefix>,
    /// Source: `[clustermanager] v4-transit-subnet`, `v6-transit-subnet`.
    pub transit_subnets: Vec<Prefix>,
    /// OVN-Kubernetes builds the networks. Source: `[ovn] topology = adopt`.
    pub beside: bool,
}

/// Addresses of Services by `namespace/name`.
pub type ServiceAddresses = BTreeMap<String, BTreeSet<IpAddr>>;

/// What was last read of each source; what could not be read is absent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Facts {
    /// The networks that are declared.
    pub networks: Vec<Network>,
    /// What is not known of others.
    pub undeclared: Undeclared,
    /// All Nodes; `None` until they have been listed.
    pub nodes: Option<Vec<Arc<Node>>>,
    /// Addresses of the API server; `None` until they have been listed. Source: EndpointSlices of Service `default/kubernetes`.
    pub api_servers: Option<BTreeSet<IpAddr>>,
    /// Addresses of the Services that networks of users may use; `None` until they have been listed, or cannot be.
    pub services: Option<ServiceAddresses>,
    /// Annotation `noverlay.io/release-withdrawals` of the own Node.
    pub release: Option<String>,
    /// The kernel's links, or why they could not be read.
    pub links: Result<Vec<LinkFact>, String>,
    /// `external_ids:system-id` of the conf database.
    pub chassis: Option<String>,
    /// `external_ids:ovn-bridge-mappings` of the conf database, by bridge.
    pub physical_networks: BTreeMap<String, String>,
    /// Where tunnels of overlays end on this node, or what ovn-controller lacks for them; `None` while the conf database cannot
    /// be read.
    pub encap_ips: Option<Result<BTreeSet<IpAddr>, String>>,
    /// The external bridge's ports.
    pub ports: Option<BridgeFact>,
    /// Whether the Northbound schema has `NAT.match`; `None` while there is none.
    pub nat_has_match: Option<bool>,
    /// VRF devices that the kernel refused to make, and why.
    pub refused_vrfs: BTreeMap<String, String>,
    /// Management ports by their names, and whose they are; `None` while the conf database cannot be read.
    pub management_ports: Option<BTreeMap<String, NetworkName>>,
    /// The networks that rows of OVN_Northbound stand for; `None` while that cannot be read.
    pub row_owners: Option<BTreeSet<NetworkName>>,
}
