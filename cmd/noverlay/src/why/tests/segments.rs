//! Tests of `why` for a bridged EVPN network. The pod `app/a` has 10.171.0.3, and the upper half of the subnet is reserved.

use model::egress_qos::{EgressQos, Rule};
use plan_services::Protocol::Tcp;
use serde_json::{Value, json};

use super::cluster::Cluster;
use crate::snapshot::Snapshot;
use crate::why::answer_for_port;
use crate::why::flow::Port;

const HOST: &str = "10.171.0.200";
const FREE: &str = "10.171.0.100";

fn plant() -> Snapshot {
    let mut cluster = Cluster::managed("build");
    *cluster.config.as_mut().unwrap() +=
        "[pod-network]\ncni = true\nservices = true\nnetwork-policy = true\n";
    let networks = json!({"app/plant": {"ip_addresses": ["10.171.0.3/24"], "role": "primary"}});
    cluster.pod("a", "n1", &networks)["status"]["conditions"] = json!([{
        "type": "noverlay.io/Attached", "status": "True",
        "message": "network=cluster_udn_plant addresses=10.171.0.3",
    }]);
    let layer2 = json!({"role": "Primary", "subnets": ["10.171.0.0/24"], "reservedSubnets": ["10.171.0.128/25"]});
    let evpn = json!({"vtep": "fabric", "macVRF": {"vni": 171}});
    cluster.objects.extend([
        json!({"kind": "ClusterUserDefinedNetwork", "metadata": {"name": "plant"}, "spec": {
            "namespaceSelector": {},
            "network": {"topology": "Layer2", "layer2": layer2, "transport": "EVPN", "evpn": evpn}}}),
        json!({"kind": "NetworkAttachmentDefinition", "metadata": {"namespace": "app", "name": "plant",
            "annotations": {"k8s.ovn.org/network-name": "cluster_udn_plant"}}}),
    ]);
    cluster.snapshot()
}

fn ask(snapshot: &Snapshot, ends: [&str; 2]) -> Value {
    let port = Port {
        number: 443,
        protocol: Tcp,
    };
    json!(answer_for_port(snapshot, ends, None, "default", Some(port)).unwrap())
}

fn is_denied(snapshot: &Snapshot, ends: [&str; 2]) -> bool {
    ask(snapshot, ends)["connection"]["verdict"] == "Denied"
}

#[test]
fn a_firewall_denies_reserved_addresses_but_no_pod_address() {
    let snapshot = plant().with(json!({
        "kind": "EgressFirewall", "metadata": {"namespace": "app", "name": "default"},
        "spec": {"egress": [{"type": "Deny", "to": {"cidrSelector": "0.0.0.0/0"}}]},
    }));
    assert!(is_denied(&snapshot, ["app/a", HOST]));
    assert!(!is_denied(&snapshot, ["app/a", FREE]));
}

#[test]
fn a_deny_for_pods_stops_only_a_host_without_a_reserved_address() {
    let sandbox = json!({"matchLabels": {"kubernetes.io/metadata.name": "sandbox"}});
    let snapshot = plant().with(json!({
        "kind": "ClusterNetworkPolicy", "metadata": {"name": "sandbox"},
        "spec": {"tier": "Admin", "priority": 1, "subject": {"namespaces": {}},
            "ingress": [{"action": "Deny", "from": [{"namespaces": sandbox}]}]},
    }));
    assert!(!is_denied(&snapshot, [HOST, "app/a"]));
    assert!(is_denied(&snapshot, [FREE, "app/a"]));
}

#[test]
fn only_packets_that_leave_the_pods_get_a_dscp() {
    let (mut snapshot, mut object) = (plant(), EgressQos::default());
    object.rules.insert(0, Rule::default());
    snapshot.egress_qos.insert("app".to_owned(), object);
    let shown = |to| ask(&snapshot, ["app/a", to]).to_string();
    assert!(shown(HOST).contains("DSCP 0 on bridged packets"));
    assert!(shown("203.0.113.7").contains("DSCP 0 on routed packets"));
    assert!(!shown(FREE).contains("DSCP"));
}
