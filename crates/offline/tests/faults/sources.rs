//! Which FRRConfigurations are sources, and what generated objects repeat of them.
//! In: small clusters. Out: generated objects and conditions. Invariant: expectations follow frr-k8s' merge rules.
//! Not here: sources that cannot be read (`table`).

use offline::kind::{FRR, NODE};
use offline::settle;
use plan_cluster::FABRIC_LABEL;
use serde_json::{Value, json};

use crate::small::*;

const ACCEPTED: &str = "RouteAdvertisements tor Accepted";
const COMPLETE: &str = "RouteAdvertisements tor Complete";
const TOR: &str = "192.0.2.1";

/// Each generated router as `vrf: neighbor=prefixes`.
fn routers(object: &Value) -> Vec<String> {
    let line = |router: &Value| {
        let mut line = format!("{}:", router["vrf"].as_str().unwrap_or_default());
        for neighbor in router["neighbors"].as_array().into_iter().flatten() {
            let prefixes = &neighbor["toAdvertise"]["allowed"]["prefixes"];
            assert_eq!(prefixes, &router["prefixes"]);
            let [address, prefix] =
                [&neighbor["address"], &prefixes[0]].map(|v| v.as_str().unwrap());
            line.push_str(&format!(" {address}={prefix}"));
        }
        line
    };
    let routers = object["spec"]["bgp"]["routers"].as_array().unwrap();
    routers.iter().map(line).collect()
}

#[test]
fn a_neighbor_stays_under_the_spelling_of_the_default_vrf_that_its_source_uses() {
    let named = "default: 192.0.2.1=10.128.0.0/23";
    let both = [router("", &["192.0.2.2"]), router("default", &[TOR])];
    for target in ["", "default", "auto"] {
        for (of_source, expected) in [
            (&both[1..], vec![named]),
            (&both[..], vec![named, ": 192.0.2.2=10.128.0.0/23"]),
        ] {
            let mut ra = advertisement("tor");
            ra["spec"]["targetVRF"] = target.into();
            let mut objects = objects([node(1), source("tor", of_source), ra]);
            let complete = condition(&config(&[BUILD, UNMANAGED]), &mut objects, COMPLETE);
            assert_has(&complete, &["True"]);
            assert_eq!(routers(&generated(&objects, "n1")[0]), expected, "{target}");
        }
    }
}

#[test]
fn an_import_from_a_router_named_default_gets_the_unnamed_router_that_frr_k8s_looks_for() {
    let tor = source("tor", &[router("default", &[TOR])]);
    let list = [node(1), tor, advertisement_of("tor", &json!({}))];
    let mut objects = objects(list.into_iter().chain(network("blue", 61, None)));
    assert_has(
        &condition(&config(&[BUILD]), &mut objects, COMPLETE),
        &["True"],
    );
    let object = &generated(&objects, "n1")[0];
    assert_eq!(
        routers(object),
        ["default: 192.0.2.1=10.61.0.0/24", ":", "blue:"]
    );
    let imports = |at: usize| object["spec"]["bgp"]["routers"][at]["imports"].clone();
    assert_eq!(imports(0), json!([{"vrf": "blue"}]));
    assert_eq!(imports(2), json!([{"vrf": "default"}]));
}

#[test]
fn a_source_in_another_namespace_is_named_and_generates_nothing() {
    let settings = config(&[BUILD, UNMANAGED]);
    let mut elsewhere = source("tor", &[router("", &[TOR])]);
    elsewhere["metadata"]["namespace"] = "lb".into();
    let mut objects = objects([node(1), elsewhere, advertisement("tor")]);
    let accepted = condition(&settings, &mut objects, ACCEPTED);
    assert_has(
        &accepted,
        &[
            "False",
            "lb/tor",
            "move it to frr-k8s-system",
            "frr-namespace",
        ],
    );
    objects.put(source("tor", &[router("", &[TOR])])).unwrap();
    assert_has(
        &condition(&settings, &mut objects, COMPLETE),
        &["lb/tor: it is ignored"],
    );
    let of_node = generated(&objects, "n1");
    assert_eq!(of_node.len(), 1);
    assert_eq!(of_node[0]["metadata"]["namespace"], "frr-k8s-system");
    // Its name does not keep the objects of a deleted source alive.
    assert!(objects.remove(FRR, "frr-k8s-system/tor"));
    settle(&settings, &mut objects).unwrap();
    assert_eq!(generated(&objects, "n1"), Vec::<Value>::new());
}

#[test]
fn the_label_of_the_fabric_does_not_make_an_object_its_template() {
    let settings = config(&[BUILD, MANAGED]);
    let complete = "RouteAdvertisements fabric:default Complete";
    let mut objects = objects([node(1), node(2)]);
    settle(&settings, &mut objects).unwrap();
    let before = generated(&objects, "n1");
    let template = plan_cluster::fabric::base_name();
    for (namespace, name) in [
        ("tenant", "x"),
        ("tenant", &template),
        ("frr-k8s-system", "x"),
    ] {
        let mut labelled = source(name, &[router("", &[TOR])]);
        labelled["metadata"]["namespace"] = namespace.into();
        labelled["metadata"]["labels"] = json!({FABRIC_LABEL.0: FABRIC_LABEL.1});
        labelled["spec"]["nodeSelector"] = json!({"matchLabels": {"no": "node"}});
        objects.put(labelled).unwrap();
        assert_has(&condition(&settings, &mut objects, complete), &["True"]);
        assert_eq!(generated(&objects, "n1"), before, "{namespace}/{name}");
    }
}

#[test]
fn generated_objects_repeat_the_session_except_for_bfd() {
    let mut session = json!({
        "address": TOR, "asn": 65100, "localASN": 65200, "port": 1790, "sourceaddress": "eth1",
        "password": "p", "holdTime": "30s", "keepaliveTime": "10s", "connectTime": "5s",
        "ebgpMultiHop": true, "enableGracefulRestart": true, "bfdProfile": "quick",
    });
    let mut tor = source("tor", &[json!({"asn": 64512, "neighbors": [session]})]);
    tor["spec"]["bgp"]["bfdProfiles"] = json!([{"name": "quick", "receiveInterval": 100}]);
    let mut objects = objects([node(1), tor, advertisement("tor")]);
    assert_has(
        &condition(&config(&[BUILD, UNMANAGED]), &mut objects, COMPLETE),
        &["True"],
    );
    let bgp = &generated(&objects, "n1")[0]["spec"]["bgp"];
    assert_eq!(bgp["bfdProfiles"], Value::Null);
    session["bfdProfile"] = Value::Null;
    for (field, value) in session.as_object().unwrap() {
        assert_eq!(&bgp["routers"][0]["neighbors"][0][field], value, "{field}");
    }
}

#[test]
fn a_second_source_changes_a_password_one_node_at_a_time() {
    let settings = config(&[BUILD, UNMANAGED]);
    let of = |name: &str, operator: &str| {
        let mut source = source(name, &[router("", &[TOR])]);
        source["metadata"]["labels"]["use"] = "tor".into();
        source["spec"]["bgp"]["routers"][0]["neighbors"][0]["password"] = name.into();
        source["spec"]["nodeSelector"] =
            json!({"matchExpressions": [{"key": "rotated", "operator": operator}]});
        source
    };
    let sources = [of("old", "DoesNotExist"), of("new", "Exists")];
    let mut objects = objects(
        [node(1), node(2), advertisement("tor")]
            .into_iter()
            .chain(sources),
    );
    settle(&settings, &mut objects).unwrap();
    let untouched = generated(&objects, "n2");
    objects.get_mut(NODE, "n1").unwrap()["metadata"]["labels"]["rotated"] = "".into();
    assert_has(&condition(&settings, &mut objects, COMPLETE), &["True"]);
    let password = |o: &Value| o["spec"]["bgp"]["routers"][0]["neighbors"][0]["password"].clone();
    let passwords: Vec<Value> = generated(&objects, "n1").iter().map(password).collect();
    assert_eq!(passwords, ["new"]);
    assert_eq!(generated(&objects, "n2"), untouched);
}
