//! Nodes that run no OVN, and nodes whose pods nobody could reach.
//! In: small clusters. Out: members of the fabric and conditions. Invariant: a condition names the node and the remedy.
//! Not here: nodes with malformed annotations (`table`).

use offline::kind::NODE;
use offline::settle;
use serde_json::Value;

use crate::cluster::{SUBNETS, loaded};
use crate::small::*;

const FABRIC: &str = "RouteAdvertisements fabric:default Complete";
const TOR: &str = "RouteAdvertisements tor Complete";
const DUAL_STACK: &str = "[default]\ncluster-subnets = 10.128.0.0/16/24,fd00:10::/48/64\n";
const WITHOUT_OVN: &str = "[kubernetes]\nno-hostsubnet-nodes = \"os in (windows)\"\n";

#[test]
fn a_pod_subnet_whose_family_has_no_session_in_the_fabric_is_reported() {
    let settings = config(&[BUILD, MANAGED, DUAL_STACK]);
    let node = |name, addresses: &[&str]| testkit::objects::node(name, addresses);
    let nodes = [
        node("n1", &["172.30.0.1", "fd00:172::1"]),
        node("n2", &["172.30.0.2"]),
        node("n3", &["fd00:172::3"]),
    ];
    let mut objects = objects(nodes);
    let complete = condition(&settings, &mut objects, FABRIC);
    assert_has(
        &complete,
        &[
            "False",
            "node n2: other nodes cannot reach its pod subnet fd00:10:0:1::/64",
            "an IPv6 InternalIP",
            "node n3: other nodes cannot reach its pod subnet 10.128.2.0/24",
        ],
    );
    assert!(!complete.contains("node n1"), "{complete}");
    objects
        .put(node("n2", &["172.30.0.2", "fd00:172::2"]))
        .unwrap();
    objects
        .put(node("n3", &["172.30.0.3", "fd00:172::3"]))
        .unwrap();
    assert_has(&condition(&settings, &mut objects, FABRIC), &["True"]);
}

#[test]
fn an_unmanaged_pod_subnet_is_reported_until_some_advertisement_carries_it() {
    let tor = source("tor", &[router("", &["192.0.2.1"])]);
    let mut objects = objects([node(1), tor, advertisement("tor")]);
    let over_geneve = condition(&config(&[BUILD, DUAL_STACK]), &mut objects.clone(), TOR);
    assert_has(&over_geneve, &["True"]);
    let settings = config(&[BUILD, UNMANAGED, DUAL_STACK]);
    let complete = condition(&settings, &mut objects, TOR);
    assert_has(
        &complete,
        &[
            "False",
            "node n1",
            "fd00:10::/64",
            "add an IPv6 or unnumbered neighbor",
        ],
    );
    objects
        .put(source("six", &[router("", &["2001:db8::1"])]))
        .unwrap();
    objects.put(advertisement("six")).unwrap();
    assert_has(&condition(&settings, &mut objects, TOR), &["True"]);
}

fn windows(mut node: Value) -> Value {
    node["metadata"]["labels"]["os"] = "windows".into();
    node
}

#[test]
fn a_node_without_ovn_is_no_member_of_the_fabric_and_no_fault() {
    for (mode, node) in [(ADOPT, adopted_node as fn(u8) -> Value), (BUILD, node)] {
        let mut objects = objects([node(1), node(2), windows(crate::small::node(3))]);
        let complete = condition(&config(&[mode, MANAGED, WITHOUT_OVN]), &mut objects, FABRIC);
        assert_has(&complete, &["True"]);
        let of_n1 = format!("{:?}", loaded(&objects, "n1"));
        assert!(
            of_n1.contains("172.30.0.2") && !of_n1.contains("172.30.0.3"),
            "{of_n1}"
        );
        assert!(loaded(&objects, "n3").is_empty());
        assert_eq!(
            objects.get(NODE, "n3").unwrap()["metadata"]["annotations"],
            Value::Null
        );
    }
}

#[test]
fn in_build_mode_the_subnet_of_a_node_without_ovn_is_not_allocated_twice() {
    let settings = config(&[BUILD, MANAGED, WITHOUT_OVN]);
    let mut objects = objects([node(1)]);
    settle(&settings, &mut objects).unwrap();
    objects
        .put(windows(objects.get(NODE, "n1").unwrap().clone()))
        .unwrap();
    settle(&settings, &mut objects).unwrap();
    objects.put(node(2)).unwrap();
    settle(&settings, &mut objects).unwrap();
    let subnets = |name| &objects.get(NODE, name).unwrap()["metadata"]["annotations"][SUBNETS];
    assert_ne!(subnets("n1"), subnets("n2"));
}

#[test]
fn the_remedy_for_an_overlay_network_survives_any_node_name() {
    for name in ["n1".to_owned(), "n".repeat(253)] {
        let mut node = adopted_node(1);
        node["metadata"]["name"] = name.into();
        let tor = source("tor", &[router("", &["192.0.2.1"])]);
        let mut objects = objects([node, tor, advertisement("tor")]);
        let complete = condition(&config(&[ADOPT]), &mut objects, TOR);
        assert_has(
            &complete,
            &["noverlay.io/outbound-snat = enabled or disabled on this object"],
        );
    }
}
