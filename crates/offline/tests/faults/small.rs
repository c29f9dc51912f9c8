//! Building blocks for clusters of a few objects.
//! In: the fields that a test is about. Out: settings, objects, and what the planners make of them.
//! Invariant: objects are as users write them. Not here: tests.

use offline::kind::{FRR, RA};
use offline::{Objects, settle};
use plan_cluster::RA_KEY;
use serde_json::{Value, json};
use settings::{Daemon, Settings};

use crate::cluster::conditions;

pub(crate) const BUILD: &str = "[ovn]\ntopology = build\n[gateway]\nmode = local\n";
pub(crate) const ADOPT: &str = "[gateway]\nmode = local\n";
pub(crate) const MANAGED: &str = "[default]\ntransport = no-overlay\n[no-overlay]\noutbound-snat = enabled\nrouting = managed\n[bgp-managed]\ntopology = full-mesh\n";
pub(crate) const UNMANAGED: &str = "[default]\ntransport = no-overlay\n[no-overlay]\noutbound-snat = enabled\nrouting = unmanaged\n";

pub(crate) fn config(parts: &[&str]) -> Settings {
    settings::parse_for("noverlay.conf", &parts.concat(), Daemon::ClusterManager).unwrap()
}

pub(crate) fn objects(list: impl IntoIterator<Item = Value>) -> Objects {
    let mut objects = Objects::default();
    for object in list {
        objects.put(object).unwrap();
    }
    objects
}

/// Node `n<n>` with address 172.30.0.`n`.
pub(crate) fn node(n: u8) -> Value {
    testkit::objects::node(&format!("n{n}"), &[&format!("172.30.0.{n}")])
}

/// The same with the annotations of OVN-Kubernetes.
pub(crate) fn adopted_node(n: u8) -> Value {
    let mut node = node(n);
    node["metadata"]["annotations"] = json!({
        "k8s.ovn.org/node-id": (n + 1).to_string(),
        "k8s.ovn.org/node-subnets": json!({"default": [format!("10.128.{}.0/23", 2 * n)]}).to_string(),
    });
    node
}

/// A router in a VRF (empty: no `vrf` field) with these neighbors.
pub(crate) fn router(vrf: &str, neighbors: &[&str]) -> Value {
    let neighbors = neighbors
        .iter()
        .map(|address| json!({"address": address, "asn": 65100}));
    let mut router = json!({"asn": 64512, "neighbors": neighbors.collect::<Vec<_>>()});
    if !vrf.is_empty() {
        router["vrf"] = vrf.into();
    }
    router
}

/// An FRRConfiguration with the label `use: <name>`.
pub(crate) fn source(name: &str, routers: &[Value]) -> Value {
    json!({
        "apiVersion": "frrk8s.metallb.io/v1beta1", "kind": FRR,
        "metadata": {"name": name, "namespace": "frr-k8s-system", "labels": {"use": name}},
        "spec": {"bgp": {"routers": routers}},
    })
}

/// A RouteAdvertisements of the default network over the source of the same name.
pub(crate) fn advertisement(name: &str) -> Value {
    json!({
        "apiVersion": "k8s.ovn.org/v1", "kind": RA, "metadata": {"name": name},
        "spec": {
            "nodeSelector": {}, "frrConfigurationSelector": {"matchLabels": {"use": name}},
            "networkSelectors": [{"networkSelectionType": "DefaultNetwork"}],
            "advertisements": ["PodNetwork"],
        },
    })
}

/// The same of the user-defined networks that a selector matches.
pub(crate) fn advertisement_of(name: &str, selector: &Value) -> Value {
    let mut ra = advertisement(name);
    ra["spec"]["networkSelectors"] = json!([{
        "networkSelectionType": "ClusterUserDefinedNetworks",
        "clusterUserDefinedNetworkSelector": {"networkSelector": selector},
    }]);
    ra
}

/// A Layer3 network of 10.`n`.0.0/16, in no-overlay mode if it has a `routing`, and its namespace.
pub(crate) fn network(name: &str, n: u8, routing: Option<&str>) -> [Value; 2] {
    let subnets = json!([{"cidr": format!("10.{n}.0.0/16"), "hostSubnet": 24}]);
    let mut spec = json!({"topology": "Layer3", "layer3": {"role": "Primary", "subnets": subnets}});
    if let Some(routing) = routing {
        spec["transport"] = "NoOverlay".into();
        spec["noOverlay"] = json!({"outboundSNAT": "Enabled", "routing": routing});
    }
    let tenant = format!("t{n}");
    let mut network = testkit::objects::network(name, "2026-01-01T00:00:00Z", &spec);
    network["spec"]["namespaceSelector"] = json!({"matchLabels": {"tenant": tenant}});
    [network, testkit::objects::namespace(&tenant, &tenant)]
}

/// A condition after convergence; `which` is a key of [`conditions`].
pub(crate) fn condition(settings: &Settings, objects: &mut Objects, which: &str) -> String {
    let all = conditions(&settle(settings, objects).unwrap());
    assert!(all.contains_key(which), "{which}: {all:#?}");
    all[which].clone()
}

/// The objects that were generated for a node.
pub(crate) fn generated(objects: &Objects, node: &str) -> Vec<Value> {
    let is_of_node = |object: &&Value| {
        let identity = object["metadata"]["annotations"][RA_KEY].as_str();
        identity.is_some_and(|identity| identity.ends_with(&format!("/{node}")))
    };
    objects.all(FRR).filter(is_of_node).cloned().collect()
}

#[track_caller]
pub(crate) fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in: {text}");
    }
}
