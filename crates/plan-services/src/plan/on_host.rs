//! Lets the host translate a frontend straight to its endpoints. The path through the gateway router translates four times.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use model::gateway::GatewayMode;

use super::Planner;
use crate::backends::{self, Selection};
use crate::frontends::{Frontend, Kind};
use crate::input::{Protocol, TrafficPolicy};

/// What a Service needs of a host that forwards its traffic.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct OnHost {
    /// The equally likely endpoints of some external frontends. They replace the target for external clients.
    pub choices: BTreeMap<Frontend, Arc<[SocketAddr]>>,
    /// Whether the management port balances TCP to a port from [`Self::CLIENT_PORTS`], and must therefore track those ports.
    pub needs_client_ports: bool,
}

impl OnHost {
    /// The most endpoints among which the host chooses.
    pub const MAX_CHOICES: usize = 64;
    /// The first of the ports that pods normally use only as clients.
    pub const CLIENT_PORTS: u16 = 32768;
}

impl Planner<'_> {
    pub(super) fn plan_on_host(&mut self, frontends: &[(Frontend, Kind)], selection: &Selection) {
        let (service, endpoints) = (self.inputs.service, &selection.cluster);
        // An endpoint that is no longer ready may still have connections.
        let mut targets = self.inputs.slices.iter().flat_map(|slice| &slice.ports);
        self.on_host.needs_client_ports = self.uses_management_port()
            && targets.any(|to| to.protocol == Protocol::Tcp && to.port >= OnHost::CLIENT_PORTS);
        // OVN keeps affinity, rejects connections without endpoints, and reaches endpoints that are not pods.
        let is_simple = self.network.network.name.is_default()
            && service.external_policy == TrafficPolicy::Cluster
            && service.affinity.is_none()
            && (1..=OnHost::MAX_CHOICES).contains(&endpoints.len())
            && endpoints
                .iter()
                .all(|one| backends::is_pod(self.network, one.ip()));
        // Replies to the host do not return through a tunnel.
        let is_local = |one: &SocketAddr| {
            self.network
                .subnets
                .iter()
                .any(|own| own.contains_ip(one.ip()))
        };
        let is_routed = self.inputs.networks.gateway_mode == GatewayMode::Local
            && (!self.network.network.has_tunnels() || endpoints.iter().all(is_local));
        if self.host_chooses && is_simple && is_routed {
            let shared = Arc::from_iter(endpoints.iter().copied());
            let choices = frontends.iter().map(|(one, _)| (*one, Arc::clone(&shared)));
            self.on_host.choices.extend(choices);
        }
    }
}
