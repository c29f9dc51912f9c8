//! Decodes what nodes report in NodeRoutes, FRRNodeState and BGPSessionState, for the commands and for `RoutesReady`.
//! In: the objects' status. Out: typed facts.
//! Invariant: no other module parses their text. This one does so only for FRR, and if a node-agent wrote no typed field.
//! Not here: whether a report is current, and which node is at fault.

pub mod egress;
mod frr;
pub mod host;
mod routes;
pub mod tunnels;
pub mod wireguard;

pub use frr::{FrrFault, frr_faults, peer_address};
pub use routes::{Narrow, condition, gaps, narrow_paths, readiness_causes, unused_direct_path};

#[cfg(test)]
mod tests;

/// A node condition: present and False while locked pods lack the CNI plugin's nftables rules.
pub const HOST_CLIENTS_MARKED: &str = "HostClientsMarked";
/// False if the node cannot see the lookups for DNS names in policies. Otherwise it is absent.
pub const DNS_LOOKUPS_OBSERVED: &str = "DnsLookupsObserved";
/// False if the node cannot resolve a name that a policy denies. Otherwise it is absent.
pub const DNS_NAMES_RESOLVED: &str = "DnsNamesResolved";
/// A node condition: present with `[gateway] pod-bypass`, and True while the node uses the bypass. False is no fault.
pub const POD_BYPASS: &str = "PodBypass";
/// The NodeRoutes condition that says whether the host forwards pod traffic at its ingress hook. False is not a fault.
pub const FAST_PATH: &str = "FastPath";
/// The NodeRoutes condition that says whether the connection cache is in use. False is not a fault.
pub const CONNECTION_CACHE: &str = "ConnectionCache";
/// Its reason if Open vSwitch runs without its kernel module.
pub const USERSPACE_DATAPATH: &str = "UserspaceDatapath";
/// The NodeRoutes condition of a node that takes part in encryption. If it is True, its reason is the node's step.
pub const WIREGUARD: &str = "WireGuard";

/// With a network's name appended, the type of the node condition of an EVPN network.
pub const EVPN: &str = "EvpnReady.";

/// Its reason if it is True and the node sends probes.
pub const EVPN_VERIFIED: &str = "VtepsAnswer";
