//! Remembers the host's routes, and derives [`HostPaths`] from them.

use model::address::Prefix;
use model::gateway::GatewayMode;
use model::kernel::{Entries, KernelEntry, KernelKey, MAIN_METRIC, RouteTarget};
use model::network::Network;
use model::problem::Problem;
use model::route::ForeignRoute;

use super::Memory;
use crate::Vrf;
use crate::host_paths::{HostPaths, MAX_ROUTES};
use crate::snapshot::Snapshot;

fn importing_vrfs(snapshot: &Snapshot) -> impl Iterator<Item = &Vrf> {
    let shares = snapshot.here().map(|(_, view)| view.share);
    shares
        .filter(|share| share.network.advertised.default_vrf)
        .filter_map(|share| share.vrf.as_ref())
}

impl Memory {
    /// Sets the routes of the main table that BGP did not install, and those of BGP within them.
    pub fn set_host_routes(&mut self, routes: Vec<ForeignRoute>) {
        self.host_routes = routes;
    }

    /// Adds the host's routes to the planned VRFs that import BGP's routes from the main table, on a node without an uplink.
    ///
    /// Lookups in such a VRF continue in the main table, but an imported default route would end them first.
    pub fn copy_host_routes(&self, snapshot: &Snapshot, entries: &mut Entries) {
        let routes = self.routes_for_vrfs(snapshot);
        for vrf in importing_vrfs(snapshot) {
            if entries.contains_key(&KernelKey::Vrf {
                device: vrf.device.clone(),
            }) {
                for (to, target) in routes.iter().take(MAX_ROUTES) {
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

    fn routes_for_vrfs(&self, snapshot: &Snapshot) -> Vec<(Prefix, RouteTarget)> {
        let Some((node, links)) = snapshot
            .node
            .as_ref()
            .filter(|node| !node.gateway.has_uplink())
            .filter(|_| importing_vrfs(snapshot).next().is_some())
            .zip(self.links.as_ref())
        else {
            return Vec::new();
        };
        let networks = Vec::from_iter(snapshot.here().map(|(_, view)| view.share.network.clone()));
        let internal = [self.internal_ranges(&networks), node.service_cidrs.clone()].concat();
        crate::host_paths::for_vrfs(links, &self.config.bridge, &self.host_routes, &internal)
    }

    pub(super) fn uncopied_routes(&self, snapshot: &Snapshot) -> Option<Problem> {
        let count = self.routes_for_vrfs(snapshot).len();
        let message = format!(
            "the host has {count} routes that are not from BGP, but the VRFs of advertised user-defined networks get only {MAX_ROUTES}, so their pods can take a wrong route; aggregate the routes, or learn them over BGP"
        );
        let subject = format!("Node/{}", self.config.node);
        (count > MAX_ROUTES).then(|| Problem::new(subject, "TooManyHostRoutes", message))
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
