//! Reduces a NodeRoutes object to what the condition `NetworkUnavailable` needs.

use api::node_routes::{NodeRoutesStatus, PATHS_VERIFIED};
use api::reports;
use model::{Cause, NetworkName, NodeName};

/// After these faults, a node loses new connections. Without the other parts of OVN, its flows keep working.
pub(super) const FAULTS: [Cause; 5] = [
    Cause::SwitchStopped,
    Cause::ControllerStalled,
    Cause::FirewallDropsPodTraffic,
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
        let probes = default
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
