//! `plan` for EgressIPs, policies, Services and bootstrap files.

use serde_json::{Value, json};

use crate::folder::{BUILD, FABRIC, assert_has, node, peer};
use crate::plan;

fn object(version: &str, kind: &str, spec: &Value) -> Value {
    json!({"apiVersion": version, "kind": kind, "metadata": {"name": "default", "namespace": "shop"}, "spec": spec})
}

#[track_caller]
fn shows(change: &impl ToString, status: i32, parts: &[&str]) {
    let config = format!(
        "{FABRIC}[kubernetes]\nservice-cidrs = 10.96.0.0/16\n[pod-network]\ncni = true\nservices = true\nnetwork-policy = true\n"
    );
    let mut node = node(1);
    node["metadata"]["labels"]["k8s.ovn.org/egress-assignable"] = json!("");
    node["metadata"]["annotations"] = json!({
        "k8s.ovn.org/node-primary-ifaddr": r#"{"ipv4":"192.0.2.1/24"}"#, "k8s.ovn.org/host-cidrs": r#"["192.0.2.1/24"]"#,
        "k8s.ovn.org/node-encap-ips": r#"["192.0.2.1"]"#, "k8s.ovn.org/node-chassis-id": "00000000-0000-4000-8000-000000000009",
    });
    node["status"]["conditions"] = json!([{"type": "Ready", "status": "True"}]);
    let namespace = "{apiVersion: v1, kind: Namespace, metadata: {name: shop}}";
    let ran = plan(
        &config,
        &[&node.to_string(), namespace],
        &change.to_string(),
        status,
    );
    assert_has(&(ran.out + &ran.err), parts);
}

fn egress_ip(address: &str) -> Value {
    json!({"apiVersion": "k8s.ovn.org/v1", "kind": "EgressIP", "metadata": {"name": "out"}, "spec": {"egressIPs": [address], "namespaceSelector": {}}})
}

#[test]
fn an_egress_ip_shows_its_node_and_tunnels_or_fails() {
    shows(
        &egress_ip("192.0.2.9"),
        0,
        &["node n1 hosts 192.0.2.9", "gets Geneve tunnels"],
    );
    for address in ["192.0.2.9/24", "198.51.100.9"] {
        shows(&egress_ip(address), 1, &["EgressIpNotAssigned", address]);
    }
}

#[test]
fn a_copied_assignment_is_replaced() {
    let mut copy = egress_ip("192.0.2.9");
    copy["status"] = json!({"items": [{"egressIP": "192.0.2.9", "node": "gone"}]});
    shows(&copy, 0, &["node n1 hosts 192.0.2.9"]);
}

#[test]
fn a_firewall_passes_its_schema_and_the_agents_decoder() {
    let firewall = |to| {
        object(
            "k8s.ovn.org/v1",
            "EgressFirewall",
            &json!({"egress": [{"type": "Deny", "to": to}]}),
        )
    };
    shows(
        &firewall(json!({"cidrSelector": "10.1.0.0/16"})),
        0,
        &["create EgressFirewall"],
    );
    shows(
        &firewall(json!({"prefix": "10.1.0.0/16"})),
        1,
        &["egress[0].to"],
    );
    shows(
        &firewall(json!({"cidrSelector": "10.1.0.1-10.1.0.9"})),
        1,
        &["PolicyFailsClosed", "cidrSelector"],
    );
}

#[test]
fn a_policy_that_fails_closed_is_a_problem() {
    for (cidr, status, part) in [
        ("10.0.0.0/8", 0, "create"),
        ("10.0.0/8", 1, "PolicyFailsClosed"),
    ] {
        let rule =
            json!({"to": [{"ipBlock": {"cidr": cidr}}], "ports": [{"port": 80}, {"port": "web"}]});
        shows(
            &object(
                "networking.k8s.io/v1",
                "NetworkPolicy",
                &json!({"podSelector": {}, "egress": [rule]}),
            ),
            status,
            &[part],
        );
        let spec = json!({"priority": 1, "subject": {"namespaces": {}}, "egress": [{"action": "Deny", "to": [{"networks": [cidr]}]}]});
        shows(
            &object(
                "policy.networking.k8s.io/v1alpha1",
                "AdminNetworkPolicy",
                &spec,
            ),
            status,
            &[part],
        );
    }
}

#[test]
fn ignored_addresses_and_kinds_are_named() {
    let service = |ip| {
        object(
            "v1",
            "Service",
            &json!({"ports": [{"port": 80}], "externalIPs": [ip]}),
        )
    };
    shows(&service("198.51.100.1"), 0, &["Service shop/default"]);
    shows(&service("10.240.0.9"), 1, &["spec.externalIPs: 10.240.0.9"]);
    shows(
        &object(
            "networking.k8s.io/v1",
            "ServiceCIDR",
            &json!({"cidrs": ["10.240.8.0/24"]}),
        ),
        1,
        &["overlaps 10.240.0.0/16"],
    );
    shows(
        &object("k8s.ovn.org/v1", "ClusterNetworkConnect", &json!({})),
        0,
        &["has no effect"],
    );
    shows(
        &object("k8s.ovn.org/v1", "EgressService", &json!({"network": "7"})),
        1,
        &["spec.network"],
    );
    shows(
        &object(
            "k8s.ovn.org/v1",
            "EgressQoS",
            &json!({"egress": [{"dscp": 1, "podSelector": {"matchExpressions": [{"key": "a", "operator": "Near"}]}}]}),
        ),
        1,
        &["spec.egress[0].podSelector"],
    );
}

#[test]
fn every_kind_of_another_pod_network_gets_a_warning() {
    for (version, kind) in [
        ("k8s.ovn.org/v1alpha1", "NetworkQoS"),
        ("k8s.ovn.org/v1", "Uplink"),
        ("cilium.io/v2", "CiliumNetworkPolicy"),
    ] {
        shows(&object(version, kind, &json!({})), 0, &[kind, "no effect"]);
    }
}

#[test]
fn a_change_that_conflicts_with_a_bootstrap_file_fails() {
    for (asn, status, part) in [(64512, 0, "192.0.2.254"), (64999, 1, "64999")] {
        let file = json!([{"metadata": {"name": "boot", "namespace": "/etc/boot.yaml"}, "spec": {"bgp": {"routers": [{"asn": asn}]}}}]);
        let state = json!({"apiVersion": "frrk8s.metallb.io/v1beta1", "kind": "FRRNodeState",
            "metadata": {"name": "n1", "annotations": {"noverlay.io/bootstrap-configuration": file.to_string()}}});
        assert_has(
            &plan(
                BUILD,
                &[&node(1).to_string(), &state.to_string()],
                &peer(""),
                status,
            )
            .out,
            &[part],
        );
    }
}

#[test]
fn a_transport_change_shows_its_result_or_what_blocks_it() {
    let running = r#"{apiVersion: k8s.cni.cncf.io/v1, kind: NetworkAttachmentDefinition, metadata: {name: default, namespace: ovn-kubernetes,
        annotations: {noverlay.io/configuration-in-force: "[default]\ntransport = 'geneve'"}}}"#;
    let mut node = node(1);
    node["status"]["conditions"] = json!([{"type": "Ready", "status": "True"}]);
    for (probes, status, parts) in [
        ("", 0, ["changes its transport", "+router bgp"]),
        (
            "[no-overlay]\nprobe-interval = 0\n",
            1,
            ["network default: ", "probe"],
        ),
    ] {
        assert_has(
            &plan(
                &format!("{FABRIC}{probes}"),
                &[&node.to_string(), running],
                "",
                status,
            )
            .out,
            &parts,
        );
    }
}
