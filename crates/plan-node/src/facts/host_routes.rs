//! Remembers the host's routes, and derives [`HostPaths`] from them.

use model::address::Prefix;
use model::gateway::GatewayMode;
use model::network::Network;
use model::problem::Problem;
use model::route::ForeignRoute;

use super::Memory;
use crate::host_paths::{HostPaths, MAX_ROUTES};

impl Memory {
    /// Sets the routes of the main table that BGP did not install, and those of BGP within them. Only shared gateway mode uses them.
    pub fn set_host_routes(&mut self, routes: Vec<ForeignRoute>) {
        if self.config.mode == GatewayMode::Shared {
            self.host_routes = routes;
        }
    }

    /// The ranges of pods and of OVN's own links that the main table knows.
    pub(super) fn internal_ranges(&self, networks: &[Network]) -> Vec<Prefix> {
        let mut ranges = self.config.masquerade_subnets.clone();
        for network in networks {
            if network.name.is_default() {
                ranges.extend(&network.join_subnets);
            }
            if network.name.is_default() || network.advertised.default_vrf {
                ranges.extend(network.prefixes());
            }
        }
        ranges
    }

    pub(super) fn host_paths(&self, networks: &[Network], service_cidrs: &[Prefix]) -> HostPaths {
        let Some(links) = self.links.as_ref().filter(|_| self.load_balancers) else {
            return HostPaths::default();
        };
        let mut internal = self.internal_ranges(networks);
        internal.extend(service_cidrs);
        HostPaths::new(links, &self.config.bridge, &self.host_routes, &internal)
    }

    pub(super) fn skipped_routes(&self) -> Option<Problem> {
        let skipped = self.node.as_ref()?.host_paths.skipped;
        let message = format!(
            "pods ignore {skipped} of the host's routes, because shared gateway mode follows at most {MAX_ROUTES} that are not from BGP, and as many BGP routes within those; aggregate them, or set [gateway] mode = local"
        );
        let subject = format!("Node/{}", self.config.node);
        (skipped > 0).then(|| Problem::new(subject, "TooManyHostRoutes", message))
    }
}
