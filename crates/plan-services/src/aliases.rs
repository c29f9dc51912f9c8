//! Additional ports on a cluster IP. The host sends external traffic there if it needs other backends than internal traffic.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use crate::input::{Service, TrafficPolicy};

/// The ports on the cluster IP for one port of a Service.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Aliases {
    /// Follows the external traffic policy.
    pub(crate) external: u16,
    /// Reaches all endpoints, like the host's own connections to an external frontend.
    pub(crate) cluster: u16,
}

/// One entry for each of the Service's ports.
pub(crate) fn allocate(service: &Service) -> Vec<Aliases> {
    let ports = service.ports.iter().map(|port| port.port);
    let mut used: BTreeSet<u16> = ports.clone().collect();
    // Shared by all ports, so that a dense range is searched only once.
    let mut rest: RangeInclusive<u16> = 1..=u16::MAX;
    let mut free = |port: u16| {
        let near = (0..16).map(|offset| (port ^ 0x8000).wrapping_add(offset));
        let mut candidates = near.chain(rest.by_ref());
        candidates
            .find(|candidate| *candidate != 0 && used.insert(*candidate))
            .unwrap_or(port)
    };
    let aliases = ports.map(|port| {
        let (external, cluster) = match (service.internal_policy, service.external_policy) {
            (TrafficPolicy::Cluster, TrafficPolicy::Cluster) => (port, port),
            (TrafficPolicy::Cluster, TrafficPolicy::Local) => (free(port), port),
            (TrafficPolicy::Local, TrafficPolicy::Cluster) => {
                let alias = free(port);
                (alias, alias)
            }
            (TrafficPolicy::Local, TrafficPolicy::Local) => (free(port), free(port)),
        };
        Aliases { external, cluster }
    });
    aliases.collect()
}
