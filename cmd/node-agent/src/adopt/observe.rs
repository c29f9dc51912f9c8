//! Collects the observations for one plan in adopt mode.
//! In: cached API objects, the Northbound replica, sysctls, the loops' feedback, and the background readers' answers. Out: `Observed`.
//! Invariant: nothing here waits; a failed read yields `None`. Not here: what follows from it (`plan_node::adopt`).

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use kube_edge::Cache;
use model::node::{OvnRouteAdvertisements, annotation};
use model::{NodeName, ObjectKey};
use ovn::north;
use ovsdb::{Client, Replica};
use plan_node::adopt::node_ports::NodePorts;
use plan_node::adopt::requests::Requests;
use plan_node::adopt::{Asked, Northbound, Observed, ObservedNetwork, Overlays, OwnNode, signs};
use plan_node::{NetworkView, Snapshot};
use settings::Settings;
use telemetry::Chain;

use super::{bgpd, preflight, recover};
use crate::feedback::Feedback;
use crate::planned::NodeEntry;

/// What the planning task already has from the API server and the configuration.
pub(crate) struct Objects<'a> {
    pub(crate) nodes: &'a Cache<NodeEntry>,
    pub(crate) asked: Asked,
    pub(crate) overlays: Overlays,
    /// The configuration now in effect.
    pub(crate) settings: &'a Settings,
}

/// The sources of observations.
pub(super) struct Observer {
    pub(super) boot: String,
    pub(super) north: Client,
    pub(super) feedback: Feedback,
    pub(super) recovery: recover::Reader,
    pub(super) preflight: preflight::Reader,
    pub(super) bgpd: bgpd::Reader,
    pub(super) node_ports: tokio::sync::watch::Receiver<Option<NodePorts>>,
    pub(super) probes: tokio::sync::watch::Receiver<crate::probing::Results>,
}

impl Observer {
    /// Passes the state machine's requests to the background readers.
    pub(super) fn request(&self, requests: Requests) {
        self.recovery.request(requests.recovery);
        self.preflight.request(requests.preflight);
        self.bgpd.request(requests.withdrawal);
    }

    pub(super) fn observe(&self, snapshot: &Snapshot, objects: Objects<'_>) -> Observed {
        // The answers come first, so that the direct reads are never older than they are.
        let (mut recovery, preflight) = (self.recovery.answers(), self.preflight.answers());
        let networks = snapshot.here().map(|(name, view)| {
            let network = self.network(view, preflight.contains_key(name));
            (name.clone(), network)
        });
        let networks: BTreeMap<_, _> = networks.collect();
        // A network that began without these reads would lose its direct path, or traffic for NodePort numbers.
        let node_ports = self.node_ports.borrow().clone();
        let has_site = |name: &_| networks.get(name).is_some_and(|n| n.direct.is_some());
        recovery.retain(|name, answer| {
            answer.value.is_err() || (has_site(name) && node_ports.is_some())
        });
        let (node, settings) = (&snapshot.machine.name, objects.settings);
        Observed {
            node: self.own_node(objects.nodes, node),
            asked: objects.asked,
            overlays: objects.overlays,
            allow_unencrypted: settings.allow_unencrypted,
            external_access: settings.external_access,
            route_advertisements_on: route_advertisements_on(objects.nodes, node),
            northbound: self.northbound(),
            networks,
            applied: (self.feedback).read(|name| snapshot.networks.contains_key(name)),
            recovery,
            preflight,
            bgpd: self.bgpd.answers(),
            node_ports: node_ports
                .unwrap_or(NodePorts::Unknown)
                .with_range(settings.paths.node_port_range),
            probes: self.probes.borrow().for_plan(settings.paths),
        }
    }

    fn own_node(&self, nodes: &Cache<NodeEntry>, name: &NodeName) -> Option<OwnNode> {
        let own = nodes.get(&ObjectKey::new("", name.as_str()))?.value;
        let ready = own.published.get(annotation::UNDERLAY_READY);
        let ready = ready.map(|text| api::ready_subnets(text, &self.boot));
        Some(OwnNode {
            node: Arc::clone(&own.node),
            ready: ready.unwrap_or_default(),
            published: own.published,
            uninstall: own.uninstall,
        })
    }

    fn northbound(&self) -> Northbound {
        let read = |replica: &Replica, is_current| Northbound {
            features: north::features(replica).ok(),
            owners: north::owners(replica).ok(),
            is_current,
            translations: north::translations(replica).ok(),
            by_gateway: north::by_gateway(replica).ok(),
            pod_routes: north::pod_routes(replica).ok(),
        };
        let current = (self.north).with_replica_in_step(|replica| read(replica, true));
        let any = || self.north.with_replica(|replica| read(replica, false));
        current.or_else(any).unwrap_or_default()
    }

    /// `in_preflight`: the network waits for its first step.
    fn network(&self, view: NetworkView<'_>, in_preflight: bool) -> ObservedNetwork {
        let (name, node) = (view.name(), &view.node.name);
        let (cluster_router, gateway_router) = (view.cluster_router(), view.gateway_router());
        let scene = north::Scene {
            network: name,
            cluster_router: cluster_router.as_str(),
            gateway_router: gateway_router.as_str(),
            port: &name.management_lsp(node),
            own: &signs::telling(view),
            whole: &view.share.network.prefixes().collect::<Vec<_>>(),
        };
        let occupied = |replica: &Replica| {
            let keys = plan_node::adopt::north::keys(name, node);
            let found = north::occupied(replica, cluster_router.as_str(), &keys);
            found.map_err(|error| Chain(&error).to_string())
        };
        let occupied = in_preflight.then(|| self.north.with_replica_in_step(occupied));
        let found = (self.north).with_replica(|replica| north::signs(replica, scene));
        let rp_filter = |device: &str| {
            let text = sysctl(&format!("net/ipv4/conf/{device}/rp_filter"))?;
            text.trim().parse().ok()
        };
        let devices = ["all", view.node.gateway.bridge.as_str()];
        let site = |replica: &Replica| north::direct_site(replica, &view.share.network, node);
        ObservedNetwork {
            direct: self.north.with_replica_in_step(site).and_then(Result::ok),
            signs: found.and_then(Result::ok),
            occupied: occupied.flatten(),
            not_forwarding: signs::not_forwarding(view, sysctl),
            rp_filter: devices.map(|device| rp_filter(device).unwrap_or_default()),
        }
    }
}

fn sysctl(file: &str) -> Option<String> {
    std::fs::read_to_string(Path::new("/proc/sys").join(file)).ok()
}

/// The first other node that reports OVN-Kubernetes' own route advertisements as enabled.
fn route_advertisements_on(nodes: &Cache<NodeEntry>, own: &NodeName) -> Option<NodeName> {
    let enabled = Some(OvnRouteAdvertisements::Enabled);
    nodes.with(|all| {
        let mut nodes = all.values().map(|entry| &entry.value.node);
        let node = nodes.find(|node| node.name != *own && node.ovn_route_advertisements == enabled);
        node.map(|node| node.name.clone())
    })
}
