//! The objects that make nodes peer with their leaves, in the shape of docs/examples/racks.

use serde_json::{Value, json};

use super::layout::{LABEL, Leaf};
use super::routers::{as_number, bfd_interval};
use crate::state::Lab;

/// One FRRConfiguration per rack, or one for all dual-homed nodes, and their RouteAdvertisements.
pub(crate) fn all(lab: &Lab) -> Vec<Value> {
    let layout = lab.values.layout;
    let mut objects = if layout.dual_homed {
        vec![dual_homed(lab)]
    } else {
        layout.leaves().iter().map(|leaf| rack(lab, leaf)).collect()
    };
    let mut networks = vec![json!({"networkSelectionType": "DefaultNetwork"})];
    let routed = lab.networks.iter().filter(|network| !network.has_tunnels());
    let names: Vec<&String> = routed.map(|network| &network.name).collect();
    if !names.is_empty() {
        let selector =
            json!({"matchExpressions": [{"key": "advertised", "operator": "In", "values": names}]});
        networks.push(json!({
            "networkSelectionType": "ClusterUserDefinedNetworks",
            "clusterUserDefinedNetworkSelector": {"networkSelector": selector},
        }));
    }
    objects.push(json!({
        "apiVersion": "k8s.ovn.org/v1", "kind": "RouteAdvertisements", "metadata": {"name": "racks"},
        "spec": {
            "advertisements": ["PodNetwork"], "nodeSelector": {}, "networkSelectors": networks,
            "frrConfigurationSelector": {"matchLabels": {"routing": "racks"}},
        },
    }));
    objects
}

fn bgp(lab: &Lab, neighbors: &[Value]) -> Value {
    let interval = bfd_interval(lab);
    json!({
        "bfdProfiles": [{"name": "leaf", "receiveInterval": interval, "transmitInterval": interval}],
        "routers": [{"asn": lab.values.as_number, "neighbors": neighbors}],
    })
}

fn configuration(name: &str, annotations: &Value, spec: &Value) -> Value {
    json!({
        "apiVersion": "frrk8s.metallb.io/v1beta1", "kind": "FRRConfiguration", "spec": spec,
        "metadata": {"name": name, "namespace": "frr-k8s-system", "labels": {"routing": "racks"}, "annotations": annotations},
    })
}

fn rack(lab: &Lab, leaf: &Leaf) -> Value {
    let neighbor = |address| {
        json!({
            "address": address, "asn": as_number(lab, leaf.number()),
            "bfdProfile": "leaf", "enableGracefulRestart": true, "connectTime": "2s",
        })
    };
    let neighbors: Vec<Value> = lab
        .values
        .rack_gateways(leaf.rack)
        .into_iter()
        .map(neighbor)
        .collect();
    let selector = json!({"matchLabels": {LABEL: leaf.rack.to_string()}});
    let spec = json!({"nodeSelector": selector, "bgp": bgp(lab, &neighbors)});
    configuration(&format!("rack-{}", leaf.rack), &json!({}), &spec)
}

fn dual_homed(lab: &Lab) -> Value {
    let neighbors = ["eth0", "eth1"].map(|link| {
        json!({
            "interface": link, "dynamicASN": "external", "toReceive": {"allowed": {"mode": "all"}},
            "bfdProfile": "leaf", "enableGracefulRestart": true, "connectTime": "2s",
        })
    });
    let asn = lab.values.as_number;
    let raw = format!("router bgp {asn}\n bgp bestpath as-path multipath-relax\nexit\n");
    let spec = json!({"bgp": bgp(lab, &neighbors), "raw": {"rawConfig": raw}});
    let annotations = json!({"noverlay.io/advertise-node-address": "true"});
    configuration("dual-homed", &annotations, &spec)
}
