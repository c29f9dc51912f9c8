//! The facts that only `[pod-network] services` needs: ServiceCIDRs, the host's routes, and the nodes' addresses.

use std::collections::BTreeSet;
use std::sync::Arc;

use agent_services::{Cluster, NodeState, Underlay};
use k8s_openapi::api::networking::v1::ServiceCIDR;
use kube_edge::{Cache, watch};
use model::gateway::GatewayMode;
use model::kernel::PROTOCOL;
use model::route::{ForeignRoute, MAIN_TABLE, PROTOCOL_BGP};
use model::{Family, ObjectKey, Prefix};
use plan_node::{Memory, Snapshot};
use settings::Settings;
use telemetry::{Chain, WarnOnce};

use crate::kernel_events::KernelEvents;
use crate::planned::{FactsChanged, NodeEntry};

/// Whether the plan depends on the host's routes.
pub(crate) fn follows_routes(settings: &Settings) -> bool {
    settings.pod_network.services
        && (settings.gateway.mode == GatewayMode::Shared || settings.gateway.allow_no_uplink)
}

pub(crate) struct ServiceFacts {
    ranges: Cache<Vec<Prefix>>,
    /// `None` unless the plan depends on the host's routes.
    events: Option<Arc<KernelEvents>>,
    has_current_routes: bool,
    warned: WarnOnce<()>,
}

impl ServiceFacts {
    /// Returns `None` if Services are off.
    pub(crate) fn start(
        kube: &kube::Client,
        settings: &Settings,
        events: &Arc<KernelEvents>,
        facts: FactsChanged,
    ) -> Option<Self> {
        settings.pod_network.services.then(|| Self {
            ranges: watch(kube::Api::all(kube.clone()), None, ranges, move |_| {
                facts.note()
            }),
            events: follows_routes(settings).then(|| Arc::clone(events)),
            has_current_routes: false,
            warned: WarnOnce::default(),
        })
    }

    /// Updates `memory`, and returns whether all facts are known. An API server that refuses to list ServiceCIDRs has none.
    pub(crate) async fn read(&mut self, memory: &mut Memory) -> bool {
        let is_listed = self.ranges.ready() || self.ranges.refused().is_some();
        memory.set_service_cidrs(
            self.ranges
                .with(|all| all.values().flat_map(|entry| entry.value.clone()).collect()),
        );
        let Some(events) = &self.events else {
            return is_listed;
        };
        if events.take_host_routes_changed() || !self.has_current_routes {
            self.has_current_routes = false;
            let dump =
                || netlink::dump::bgp_and_foreign_routes(MAIN_TABLE, &Family::ALL.map(Prefix::all));
            match tokio::task::spawn_blocking(dump).await {
                Ok(Ok((learned, mut routes))) => {
                    let own = [PROTOCOL, model::originated::PROTOCOL];
                    let wide = routes.iter().filter(|found| !own.contains(&found.protocol));
                    let wide = wide.map(|found| found.route.prefix);
                    let wide = Vec::from_iter(
                        wide.filter(|p| !p.is_default() && *p != Prefix::host(p.network())),
                    );
                    let within = learned
                        .into_iter()
                        .filter(|route| wide.iter().any(|p| p.contains(&route.prefix)));
                    routes.extend(within.map(|route| ForeignRoute {
                        protocol: PROTOCOL_BGP,
                        route,
                    }));
                    events.follow_bgp_within(wide);
                    memory.set_host_routes(routes);
                    self.has_current_routes = true;
                    self.warned.clear(&());
                }
                Ok(Err(error)) => {
                    self.warned.warn(
                        (),
                        format!("cannot read the host's routes: {}", Chain(&error)),
                    );
                }
                Err(_) => {}
            }
        }
        is_listed && self.has_current_routes
    }
}

fn ranges(object: &ServiceCIDR) -> Vec<Prefix> {
    let texts = object
        .spec
        .iter()
        .flat_map(|spec| spec.cidrs.iter().flatten());
    texts.filter_map(|text| text.parse().ok()).collect()
}

pub(crate) fn underlay(
    snapshot: &Snapshot,
    plan: &plan_node::Plan,
    nodes: &Cache<NodeEntry>,
) -> Option<Underlay> {
    let view = snapshot
        .node
        .as_ref()
        .filter(|node| node.has_load_balancers())?;
    let mut underlay = Underlay::default();
    underlay.nodes = nodes.with(|all| {
        all.values()
            .map(|entry| Arc::clone(&entry.value.addresses))
            .collect()
    });
    underlay.links.clone_from(&view.gateway.routed_links);
    // Older versions of OVN would SNAT the replies.
    underlay.vrfs_use_host_routes = !view.gateway.has_uplink() && view.nat_has_match;
    underlay.has_bypass = plan.has_pod_bypass();
    Some(underlay)
}

/// The part of the state that the plan's facts determine.
pub(crate) fn node_state(snapshot: &Snapshot, nodes: &Cache<NodeEntry>) -> Option<NodeState> {
    let view = snapshot
        .node
        .as_ref()
        .filter(|node| node.has_load_balancers())?;
    let own = nodes
        .get(&ObjectKey::new("", view.name.as_str()))
        .map(|entry| entry.value);
    let zone = own
        .as_ref()
        .and_then(|own| own.node.labels.get("topology.kubernetes.io/zone"));
    let internal_ips: BTreeSet<_> = nodes.with(|all| {
        all.values()
            .flat_map(|entry| entry.value.node.internal_ips.clone())
            .collect()
    });
    Some(NodeState {
        cluster: Cluster {
            zone: zone.cloned(),
            internal_ips,
            node_addresses: &view.node_addresses | &view.host_paths.addresses,
            ..Cluster::default()
        },
        through_host: view.host_paths.through_host().collect(),
        is_leaving: own.is_none_or(|own| own.is_leaving),
        is_ovn_impaired: false,
    })
}
