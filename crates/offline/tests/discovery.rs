//! Adopt mode takes OVN-Kubernetes' settings from the Nodes' annotations, and compares them with the file.
#![allow(deprecated, reason = "tests may call the released functions")]
#![allow(clippy::unwrap_used, reason = "a test")]

use offline::Objects;
use plan_cluster::World;
use serde_json::{Value, json};

const SUBNET: &str = "10.244.0.0/16/24";

/// OVN-Kubernetes' two annotations are as recorded from its commit 8871cd9.
fn annotations(subnets: &[&str], mode: &str) -> Value {
    let gateway = json!({"default": {
        "mode": mode, "bridge-id": "br-ex", "interface-id": "br-ex_n1", "mac-address": "0a:58:ac:1e:00:01",
        "ip-addresses": ["172.30.0.1/24"], "ip-address": "172.30.0.1/24", "next-hops": ["172.30.0.100"],
        "next-hop": "172.30.0.100", "node-port-enable": "true", "vlan-id": "0",
    }});
    let published =
        json!({"clusterSubnets": subnets, "joinSubnets": ["100.70.0.0/16"], "mtu": 1400});
    json!({
        "k8s.ovn.org/l3-gateway-config": gateway.to_string(),
        "k8s.ovn.org/node-masquerade-subnet": r#"{"ipv4":"169.254.0.0/17","ipv6":"fd69::/112"}"#,
        "noverlay.io/discovered": published.to_string(),
    })
}

fn usual() -> Value {
    annotations(&[SUBNET], "local")
}

fn world(file: &str, nodes: &[Value]) -> World {
    let settings = settings::parse_for("f.conf", file, settings::Daemon::ClusterManager).unwrap();
    let mut objects = Objects::default();
    for (number, annotations) in nodes.iter().enumerate() {
        let metadata = json!({"name": format!("n{number}"), "annotations": annotations});
        objects
            .put(json!({"apiVersion": "v1", "kind": "Node", "metadata": metadata}))
            .unwrap();
    }
    offline::world(&settings, &objects)
}

fn subnets(world: &World) -> String {
    let subnets = world.default_network().unwrap().subnets.iter();
    subnets
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(",")
}

#[test]
fn keys_that_the_file_omits_come_from_the_nodes() {
    for nodes in [vec![usual()], vec![usual(), usual(), json!({})]] {
        let world = world("[gateway]\nmode =\n", &nodes);
        assert_eq!(subnets(&world), SUBNET);
        assert_eq!(world.default_network().unwrap().mtu, Some(1400));
        assert!(!world.features.shared_gateway);
        let reserved: Vec<String> = world.reserved.iter().map(|r| r.1.to_string()).collect();
        let expected = ["100.70.0.0/16", "fd98::/64", "169.254.0.0/17", "fd69::/112"];
        assert_eq!(reserved, expected);
        assert_eq!(world.mismatches, []);
    }
}

#[test]
fn each_contradicting_key_is_named_with_both_values_and_the_source() {
    for (file, expected) in [
        (
            "[default]\ncluster-subnets = 10.244.0.0/17/24",
            "[default] cluster-subnets is 10.244.0.0/17/24 in the configuration file, but OVN-Kubernetes uses 10.244.0.0/16/24 (read from the gateway router's",
        ),
        (
            "[default]\nmtu = 1500",
            "[default] mtu is 1500 in the configuration file, but OVN-Kubernetes uses 1400 (read from options:gateway_mtu",
        ),
        (
            "[gateway]\nmode = shared",
            "[gateway] mode is shared in the configuration file, but OVN-Kubernetes uses local (read from Node annotation k8s.ovn.org/l3-gateway-config)",
        ),
        (
            "[gateway]\nv4-join-subnet = 100.64.0.0/16",
            "[gateway] v4-join-subnet is 100.64.0.0/16 in the configuration file, but OVN-Kubernetes uses 100.70.0.0/16 (read from Logical_Router_Port",
        ),
        (
            "[gateway]\nv6-masquerade-subnet = fd69::/125",
            "[gateway] v6-masquerade-subnet is fd69::/125 in the configuration file, but OVN-Kubernetes uses fd69::/112 (read from Node annotation",
        ),
    ] {
        let world = world(file, &[usual(), usual()]);
        assert_eq!(world.mismatches.len(), 1, "{file}");
        let message = &world.mismatches.first().unwrap().message;
        assert!(message.starts_with(expected), "{message}");
        assert_eq!(subnets(&world), SUBNET);
    }
}

#[test]
fn wider_subnets_other_host_lengths_and_unused_families_contradict_nothing() {
    let file = "[default]\ncluster-subnets = 10.244.0.0/15/23,10.9.0.0/16\n\
                [gateway]\nv4-masquerade-subnet = 169.254.0.0/16\nv6-join-subnet = fd55::/64\n";
    let world = world(file, &[usual(), usual()]);
    assert_eq!(world.mismatches, []);
    assert_eq!(subnets(&world), SUBNET);
}

#[test]
fn missing_or_malformed_annotations_leave_the_file_in_effect() {
    let file = "[default]\ncluster-subnets = 10.9.0.0/16/24\nmtu = 1300\n[gateway]\nmode = local\n";
    let malformed = json!({
        "k8s.ovn.org/l3-gateway-config": r#"{"default":{"mode":""}}"#,
        "k8s.ovn.org/node-masquerade-subnet": "[",
        "noverlay.io/discovered": r#"{"clusterSubnets":["10.244.0.0/16/24","x"],"mtu":5}"#,
    });
    for nodes in [vec![], vec![json!({})], vec![malformed]] {
        let world = world(file, &nodes);
        assert_eq!(world.mismatches, []);
        assert_eq!(subnets(&world), "10.9.0.0/16/24");
        assert!(!world.features.shared_gateway);
    }
}

#[test]
fn one_node_cannot_redefine_the_cluster() {
    for claim in [
        "10.0.0.0/8/24",
        "10.244.0.0/17/24",
        "10.244.0.0/16/20",
        "192.0.2.0/24/26",
    ] {
        let odd = annotations(&[claim], "shared");
        let outvoted = world("", &[odd.clone(), usual(), usual()]);
        assert_eq!(subnets(&outvoted), SUBNET, "{claim}");
        assert!(!outvoted.features.shared_gateway);
        let alone = world("", &[odd, json!({}), json!({})]);
        assert_eq!(subnets(&alone), "10.128.0.0/14/23", "{claim}");
    }
}

#[test]
fn existing_subnets_stay_while_one_is_added_or_widened_node_by_node() {
    for new in [&[SUBNET, "fd01::/48/64"][..], &["10.244.0.0/15/24"]] {
        for done in 0..=4 {
            let node = |n| {
                if n < done {
                    annotations(new, "local")
                } else {
                    usual()
                }
            };
            let nodes: Vec<Value> = (0..4).map(node).collect();
            let expected = if done < 2 {
                SUBNET.to_owned()
            } else {
                new.join(",")
            };
            assert_eq!(subnets(&world("", &nodes)), expected, "{done} nodes");
        }
    }
}

#[test]
fn build_mode_ignores_the_annotations() {
    let world = world(
        "[ovn]\ntopology = build\n[gateway]\nmode = shared\n",
        &[usual()],
    );
    assert_eq!(subnets(&world), "10.128.0.0/14/23");
    assert_eq!(world.mismatches, []);
}
