//! The cluster-manager of the simulation: a managed full mesh of three nodes.
//! In: what the Nodes publish. Out: which nodes' FRRConfigurations advertise their pod subnet.
//! Invariant: the FRRConfigurations come from `plan_cluster`. Not here: when FRR loads them (`cluster`).

use model::Prefix;
use model::node::Node;
use offline::Objects;
use plan_cluster::{World, advertise, fabric};
use serde_json::json;
use settings::Daemon;

const CONFIG: &str = "[default]\ntransport = no-overlay\ncluster-subnets = 10.128.0.0/16/24\n[no-overlay]\noutbound-snat = enabled\nrouting = managed\n[bgp-managed]\ntopology = full-mesh\n";

pub(crate) struct Manager {
    world: World,
}

impl Manager {
    /// The manager after it has created the fabric, before any node is ready.
    pub(crate) fn new() -> Self {
        let settings =
            settings::parse_for("noverlay.conf", CONFIG, Daemon::ClusterManager).unwrap();
        let mut objects = Objects::default();
        for n in 1..=3 {
            let mut node = testkit::objects::node(&format!("n{n}"), &[&format!("172.30.0.{n}")]);
            node["metadata"]["annotations"] = json!({
                "k8s.ovn.org/node-id": (n + 1).to_string(),
                "k8s.ovn.org/node-subnets": json!({"default": [format!("10.128.{n}.0/24")]}).to_string(),
            });
            objects.put(node).unwrap();
        }
        offline::settle(&settings, &mut objects).unwrap();
        let world = offline::world(&settings, &objects);
        Self { world }
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.world.nodes.values()
    }

    /// Plans again if a node's readiness has changed.
    pub(crate) fn reconcile<'a>(&mut self, nodes: impl Iterator<Item = &'a Node>) {
        let mut has_changed = false;
        for node in nodes {
            let known = self.world.nodes.get_mut(&node.name).unwrap();
            has_changed |= known.underlay_ready != node.underlay_ready;
            known.underlay_ready = node.underlay_ready.clone();
        }
        if !has_changed {
            return;
        }
        for plan in advertise::plan_all(&fabric::complete(self.world.clone())).into_values() {
            self.world.frr.retain(|key, _| !plan.surplus.contains(key));
            let desired = plan.desired.into_iter();
            self.world
                .frr
                .extend(desired.map(|(key, object)| (key, Ok(object))));
        }
    }

    /// Whether an FRRConfiguration that selects the node advertises the subnet.
    pub(crate) fn advertises(&self, node: &Node, subnet: &Prefix) -> bool {
        let objects = self.world.frr.values().flatten();
        let objects = objects.filter(|object| object.node_selector.matches(&node.labels));
        let mut routers = objects.flat_map(|object| &object.routers);
        routers.any(|router| router.prefixes.contains(subnet))
    }
}
