//! What a node should hold for its networks: OVN rows, ports, bridge flows, kernel entries, annotations, and what it may learn.
//! In: one [`Snapshot`] of the node with all its networks. Out: one [`Plan`] for all sinks, as values of `model`.
//! Invariant: every function is total, deterministic and without I/O; equal snapshots give equal plans.
//! Not here: reading the world, comparing with it and changing it (the edges and the binary).
//!
//! ```text
//!  objects -- declare --> networks
//!                            |
//!  facts (what was read) -- Memory::snapshot --> Snapshot { machine, node, networks }
//!                                                   |
//!    of the node:     north::shared, bridge, annotations       of each network:  north (topology, snat), kernel, learn
//!                                                   v
//!                                       plan_node() --> NodePlan, checked
//! ```

pub mod adopt;
pub mod annotations;
pub mod build;
pub mod check;
pub mod claims;
mod compat;
mod datapath;
pub mod declared;
pub mod encryption;
pub mod evpn;
pub mod facts;
pub mod host_paths;
pub mod learn;
pub mod mtu;
mod node_plan;
mod not_yet;
pub mod paths;
mod prefixes;
pub mod probing;
pub mod snapshot;
pub mod steering;
mod unbuilt;
mod unknown;
pub mod vrf;

use std::collections::BTreeMap;

use model::kernel::Entries;
use model::names::NetworkName;
use model::nb::{CtInvMatch, Owner, RowKey, Rows};
use model::nft::Ruleset;
use model::ovs::InternalPort;
use model::sb::RemoteChassisByName;

/// The earlier name of [`adopt`].
pub use adopt as beside;
pub use bridge::FlowTable;
pub use build::{bridge, kernel, nft, north, south};
pub use compat::*;
pub use declared::{Declared, declare};
pub use facts::{Facts, Memory, NodeConfig, NotYet, ServiceAddresses, Undeclared};
pub use learn::Inputs;
pub use node_plan::{NodePlan, Request, plan_node};
pub use snapshot::{
    GatewayView, Machine, NetworkShare, NetworkView, NodeView, PodBypass, RemoteNode, Reserved,
    Services, Share, Snapshot, Standing, UnknownShare, Vrf,
};
pub use unbuilt::{NOT_LOOKED_AT, Unbuilt};
pub use unknown::Unknown;

/// What a node should hold, by sink. A network that is in a sink and not in the plan is taken away, but for those in `unknown`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    /// Networks that nothing is planned for yet: what stands for them is left alone. While there are any, what all networks
    /// share (kernel, flows, rows of [`Owner::Node`]) may grow and must not shrink.
    pub unknown: Unknown,
    /// Rows of OVN_Northbound but pods' ports and imported routes.
    pub north: BTreeMap<Owner, Rows>,
    /// What is wanted of `NB_Global.options:use_ct_inv_match`.
    pub ct_inv_match: CtInvMatch,
    /// Other nodes' Chassis rows of OVN_Southbound; `None`: what stands is left as it is.
    pub south: Option<RemoteChassisByName>,
    /// Management ports on the integration bridge.
    pub ports: BTreeMap<NetworkName, InternalPort>,
    /// Addresses, routes and rules of all networks.
    pub kernel: Entries,
    /// Sets and chains of the host's packet filter.
    pub nft: Ruleset,
    /// Flows of the external bridge.
    pub flows: FlowTable,
    /// What each import obeys.
    pub learn: BTreeMap<NetworkName, Inputs>,
    /// Annotations of the own Node but [`model::node::annotation::UNDERLAY_READY`]; `None` until they can be known.
    pub annotations: Option<BTreeMap<String, String>>,
    /// Rules and routes beside OVN-Kubernetes.
    pub steering: model::steering::Entries,
    /// Beside OVN-Kubernetes: how far networks are led past the tunnels.
    pub steps: adopt::Steps,
    /// The paths to probe.
    pub probing: probing::Probing,
    /// Adopt mode: the networks that have no tunnel to fall back to.
    pub without_tunnel: std::collections::BTreeSet<NetworkName>,
}

impl Plan {
    /// Whether what is not in the plan is not wanted, in the sinks that all networks share.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.unknown.is_empty()
    }

    /// Whether a row is planned for another owner than this one.
    #[must_use]
    pub fn is_anothers(&self, owner: &Owner, row: &RowKey) -> bool {
        let mut others = self.north.iter().filter(|(other, _)| *other != owner);
        others.any(|(_, rows)| rows.contains_key(row))
    }
}
