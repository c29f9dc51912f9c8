//! Reduces a NodeRoutes object to what the condition `NetworkUnavailable` needs.

use api::node_routes::{NetworkRoutes, NodeRoutesStatus, PATHS_VERIFIED};
use api::reports;
use model::{Cause, NetworkName, NodeName};

/// After these faults, a node loses new connections. Without the other parts of OVN, its flows keep working.
pub(super) const FAULTS: [Cause; 4] = [
    Cause::SwitchStopped,
    Cause::ControllerStalled,
    Cause::HostDoesNotForward,
    Cause::DroppedOnHost,
];

/// What a node reports about forwarding in the default network.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Forwarding {
    pub(super) fault: Option<Cause>,
    pub(super) unreachable: Vec<NodeName>,
}

impl Forwarding {
    pub(super) fn of(status: &NodeRoutesStatus) -> Self {
        let default = status
            .networks
            .iter()
            .find(|network| NetworkName::from(network.name.as_str()).is_default());
        // A fault of one IP family must not withdraw the other's routes.
        let is_total = |network: &&NetworkRoutes| {
            network
                .paths
                .as_ref()
                .is_some_and(|paths| paths.unreachable >= network.expected)
        };
        let probes = default
            .filter(is_total)
            .and_then(|network| reports::condition(&network.conditions, PATHS_VERIFIED, "False"));
        let failed = status
            .conditions
            .iter()
            .filter(|condition| condition.status == "False")
            .chain(probes);
        let names = default
            .iter()
            .flat_map(|network| &network.paths)
            .flat_map(|paths| &paths.unreachable_nodes);
        Self {
            fault: failed
                .map(|condition| Cause::named(&condition.reason))
                .filter(|cause| FAULTS.contains(cause))
                .min(),
            unreachable: names.map(|name| name.as_str().into()).collect(),
        }
    }
}
