//! What `RoutesReady` needs from a node's NodeRoutes.
//! In and out: values. Invariant: the report of a healthy node holds only digests, so most writes of it change nothing here.
//! Not here: decoding the object (cluster-manager).

use std::collections::{BTreeMap, BTreeSet};

use model::{NetworkName, NodeName};

/// One node's report.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Report {
    /// A fault that affects all networks.
    pub fault: Option<Fault>,
    /// The networks that the node reports.
    pub networks: BTreeMap<NetworkName, Routes>,
}

/// One network in a report.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Routes {
    /// A fault whose cause is on this node.
    pub fault: Option<Fault>,
    /// The subnets without a route.
    pub missing: Peers,
    /// The subnets that do not answer probes.
    pub unreachable: Peers,
    /// The first probes have not finished.
    pub is_probing: bool,
    /// See [`model::route_digest`].
    pub digest: String,
}

/// Why a node is not ready.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// The condition's reason. `ReportsMissing` means that the node's state is unknown.
    pub reason: &'static str,
    /// Follows the node's name in the message.
    pub text: String,
}

/// Subnets of other nodes that a node has a problem with.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Peers {
    /// The number of subnets.
    pub count: usize,
    /// The nodes of the first few.
    pub nodes: BTreeSet<NodeName>,
    /// The first one, such as `10.128.14.0/23: in kernel, not in OVN`.
    pub first: Option<String>,
}
