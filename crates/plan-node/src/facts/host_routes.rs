//! Remembers the host's routes, and derives [`HostPaths`] from them.

use model::address::Prefix;
use model::gateway::GatewayMode;
use model::kernel::{Entries, KernelEntry, KernelKey, MAIN_METRIC};
use model::network::Network;
use model::problem::Problem;
use model::route::ForeignRoute;

use super::Memory;
use crate::host_paths::{HostPaths, MAX_ROUTES};
use crate::snapshot::Snapshot;

impl Memory {
    /// Sets the routes of the main table that BGP did not install, and those of BGP within them.
    pub fn set_host_routes(&mut self, routes: Vec<ForeignRoute>) {
        self.host_routes = routes;
    }

    /// Adds the host's routes to the planned VRFs that import BGP's routes from the main table, on a node without an uplink.
    ///
    /// Lookups in such a VRF continue in the main table, but an imported default route would end them first.
    pub fn copy_host_routes(&self, snapshot: &Snapshot, entries: &mut Entries) {
        let Some((node, links)) = snapshot
            .node
            .as_ref()
            .filter(|node| !node.gateway.has_uplink())
            .zip(self.links.as_ref())
        else {
            return;
        };
        let networks = Vec::from_iter(snapshot.here().map(|(_, view)| view.share.network.clone()));
        let internal = [self.internal_ranges(&networks), node.service_cidrs.clone()].concat();
        let routes =
            crate::host_paths::for_vrfs(links, &self.config.bridge, &self.host_routes, &internal);
        let importing = snapshot
            .here()
            .filter(|(_, view)| view.share.network.advertised.default_vrf);
        for vrf in importing.filter_map(|(_, view)| view.share.vrf.as_ref()) {
            if entries.contains_key(&KernelKey::Vrf {
                device: vrf.device.clone(),
            }) {
                for (to, target) in &routes {
                    let key = KernelKey::Route {
                        table: vrf.table,
                        to: *to,
                        metric: MAIN_METRIC,
                    };
                    entries
                        .entry(key)
                        .or_insert_with(|| KernelEntry::Route(target.clone()));
                }
            }
        }
    }

    /// Adds the tunnels' own route to the nodes' segment, if the node has tunnels.
    pub fn add_tunnel_routes(&self, snapshot: &Snapshot, plan: &mut crate::Plan) {
        let Some((node, links)) = snapshot.node.as_ref().zip(self.links.as_ref()) else {
            return;
        };
        let networks = Vec::from_iter(snapshot.here().map(|(_, view)| view.share.network.clone()));
        let internal = [self.internal_ranges(&networks), node.service_cidrs.clone()].concat();
        crate::build::tunnel_routes::add(node, (links, &self.host_routes), &internal, plan);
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
        let routes = if self.config.mode == GatewayMode::Shared {
            self.host_routes.as_slice()
        } else {
            &[]
        };
        HostPaths::new(links, &self.config.bridge, routes, &internal)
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
