//! `convert` keeps or names every setting of Calico and Cilium, and gives their Services to MetalLB.

use serde_json::{Value, json};

use crate::folder::assert_has;
use crate::ran::noverlay;

struct Converted {
    objects: Vec<Value>,
    notes: String,
}

impl Converted {
    fn specs(&self, kind: &str) -> Vec<&Value> {
        self.objects
            .iter()
            .filter(|object| object["kind"] == kind)
            .map(|object| &object["spec"])
            .collect()
    }
}

#[track_caller]
fn convert(objects: &[Value], status: i32) -> Converted {
    let ran = noverlay(
        &["convert", "-f", "-"],
        &String::from_iter(objects.iter().map(Value::to_string)),
    );
    assert_eq!(ran.status, Some(status), "{}{}", ran.out, ran.err);
    Converted {
        objects: serde_saphyr::from_multiple(&ran.out).unwrap(),
        notes: ran.err,
    }
}

fn object(version: &str, kind: &str, name: &str, spec: Value) -> Value {
    let mut object = json!({"apiVersion": version, "kind": kind, "metadata": {"name": name, "labels": {"use": "bgp"}}});
    object["spec"] = spec;
    object
}

fn calico(kind: &str, name: &str, spec: Value) -> Value {
    object("projectcalico.org/v3", kind, name, spec)
}

fn cilium(kind: &str, spec: Value) -> Value {
    object("cilium.io/v2", kind, "main", spec)
}

fn configuration() -> Value {
    calico(
        "BGPConfiguration",
        "default",
        json!({"asNumber": 64800, "nodeToNodeMeshEnabled": false}),
    )
}

fn peer(last: u8) -> Value {
    calico(
        "BGPPeer",
        &format!("tor{last}"),
        json!({"peerIP": format!("192.0.2.{last}"), "asNumber": 64800}),
    )
}

fn node(name: &str, rack: &str, annotations: Value) -> Value {
    let mut node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": {"rack": rack, "kubernetes.io/hostname": name}}});
    node["metadata"]["annotations"] = annotations;
    node
}

#[test]
fn a_node_keeps_its_own_as_number() {
    let mut rack = peer(1);
    rack["spec"]["nodeSelector"] = "rack == 'a'".into();
    let mut single = peer(2);
    single["spec"]["node"] = "n3".into();
    let own = calico(
        "Node",
        "n3",
        json!({"bgp": {"asNumber": 64803, "ipv4Address": "192.0.2.13/24"}}),
    );
    let first = node("n1", "a", json!({"projectcalico.org/ASNumber": "64801"}));
    let converted = convert(&[configuration(), rack, single, first.clone(), own], 0);
    assert_eq!(converted.objects[0], first);
    for (name, rack, expected) in [
        ("n1", "a", vec![64801]),
        ("n2", "a", vec![64800]),
        ("n3", "a", vec![64803; 2]),
        ("n4", "b", vec![]),
    ] {
        let labels =
            serde_json::from_value(node(name, rack, json!({}))["metadata"]["labels"].clone())
                .unwrap();
        let selects = |spec: &&Value| {
            api::selector::decode(&serde_json::from_value(spec["nodeSelector"].clone()).unwrap())
                .unwrap()
                .matches(&labels)
        };
        let specs = converted
            .specs("FRRConfiguration")
            .into_iter()
            .filter(selects);
        assert_eq!(
            Vec::from_iter(specs.map(|spec| spec["bgp"]["routers"][0]["asn"].as_u64().unwrap())),
            expected,
            "{name}"
        );
    }
}

#[test]
fn settings_outside_the_bgp_objects_are_named() {
    let mut misspelled = peer(2);
    misspelled["sepc"] = json!({"ttlSecurity": 1});
    for (more, part) in [
        (
            node(
                "n1",
                "a",
                json!({"projectcalico.org/RouteReflectorClusterID": "1.0.0.1"}),
            ),
            "RouteReflectorClusterID is not translated",
        ),
        (
            node("n1", "a", json!({"projectcalico.org/ASNumber": "many"})),
            "ASNumber is not translated",
        ),
        (
            node(
                "n1",
                "a",
                json!({"cilium.io/bgp-virtual-router.64800": "router-id=1.0.0.1"}),
            ),
            "64800 is not translated",
        ),
        (
            calico("BGPPeers", "tor", json!({})),
            "BGPPeers tor: kind is not translated",
        ),
        (cilium("CiliumNetworkPolicy", json!({})), "has no effect"),
        (misspelled, "sepc.ttlSecurity is not translated"),
    ] {
        assert_has(
            &convert(&[configuration(), peer(1), more], 1).notes,
            &[part],
        );
    }
    let alone = node("n1", "a", json!({"projectcalico.org/ASNumber": "64801"}));
    assert_has(
        &convert(&[alone], 1).notes,
        &["no translated BGPPeer selects this node"],
    );
}

#[test]
fn pools_that_calico_does_not_export_are_not_advertised() {
    let pool = |is_hidden| {
        calico(
            "IPPool",
            "pods",
            json!({"cidr": "10.8.0.0/16", "ipipMode": "Always", "disableBGPExport": is_hidden}),
        )
    };
    for (pools, status, advertisements) in [
        (vec![pool(false)], 0, 1),
        (vec![pool(true)], 0, 0),
        (vec![pool(true), pool(false)], 1, 1),
    ] {
        let converted = convert(&[vec![configuration(), peer(1)], pools].concat(), status);
        assert_eq!(converted.specs("RouteAdvertisements").len(), advertisements);
    }
}

#[test]
fn each_password_gets_its_own_secret() {
    let peers = (1..)
        .zip([
            ("keys", "a_b"),
            ("keys", "A.b"),
            ("keys", "a_b"),
            ("other", "x"),
        ])
        .map(|(last, (name, key))| {
            let mut peer = peer(last);
            peer["spec"]["password"] = json!({"secretKeyRef": {"name": name, "key": key}});
            peer
        });
    let converted = convert(&Vec::from_iter(peers), 0);
    let specs = converted.specs("FRRConfiguration").into_iter();
    let names = Vec::from_iter(
        specs.map(|spec| &spec["bgp"]["routers"][0]["neighbors"][0]["passwordSecret"]["name"]),
    );
    assert_eq!(names, ["keys-a-b-3", "keys-a-b", "keys-a-b-3", "other"]);
}

#[test]
fn a_node_config_counts_unless_its_owner_is_translated() {
    let instances = json!([{"localASN": 64801, "routerID": "1.0.0.1", "peers": [{"peerAddress": "192.0.2.1", "peerASN": 64800, "localAddress": "192.0.2.11"}]}]);
    let mut own = cilium("CiliumBGPNodeConfig", json!({"bgpInstances": instances}));
    own["metadata"]["ownerReferences"] =
        json!([{"kind": "CiliumBGPClusterConfig", "name": "main"}]);
    let router = json!({"asn": 64801, "id": "1.0.0.1", "neighbors": [{"address": "192.0.2.1", "asn": 64800, "sourceaddress": "192.0.2.11"}]});
    let expected = json!({"nodeSelector": {"matchLabels": {"kubernetes.io/hostname": "main"}}, "bgp": {"routers": [router]}});
    assert_eq!(
        convert(std::slice::from_ref(&own), 0).specs("FRRConfiguration"),
        [&expected]
    );
    assert!(
        convert(&[own, cilium("CiliumBGPClusterConfig", json!({}))], 0)
            .objects
            .is_empty()
    );
}

#[test]
fn calicos_load_balancer_ranges_become_pools_with_the_same_session() {
    let mut configuration = configuration();
    configuration["spec"]["serviceLoadBalancerIPs"] =
        json!([{"cidr": "198.51.100.0/24"}, {"cidr": "203.0.113.0/25"}]);
    let pool = |name, cidr| {
        calico(
            "IPPool",
            name,
            json!({"cidr": cidr, "allowedUses": ["LoadBalancer"], "assignmentMode": "Manual"}),
        )
    };
    let converted = convert(
        &[
            configuration,
            peer(1),
            pool("public", "198.51.100.0/26"),
            pool("inner", "10.9.0.0/24"),
        ],
        0,
    );
    assert_eq!(
        converted.specs("IPAddressPool")[0],
        &json!({"addresses": ["198.51.100.0/26"], "autoAssign": false})
    );
    assert_eq!(
        converted.specs("BGPAdvertisement"),
        [
            &json!({"ipAddressPools": ["calico-203-0-113-0-25", "calico-public"], "peers": ["calico-tor1"]})
        ]
    );
    assert_eq!(
        converted.specs("BGPPeer"),
        [
            &json!({"myASN": 64800, "peerASN": 64800, "peerAddress": "192.0.2.1", "enableGracefulRestart": true})
        ]
    );
}

fn advertising(selector: &Value) -> [Value; 3] {
    let peers = ["192.0.2.1", "192.0.2.2"].map(|address| json!({"peerAddress": address, "peerASN": 64800, "peerConfigRef": {"name": "main"}}));
    let families = json!([{"afi": "ipv4", "safi": "unicast", "advertisements": {"matchLabels": {"use": "bgp"}}}]);
    let communities =
        json!({"standard": ["64800:1", "65537"], "large": ["1:2:3"], "wellKnown": ["no-export"]});
    let entry = json!({"advertisementType": "Service", "service": {"addresses": ["LoadBalancerIP"]}, "selector": selector, "attributes": {"communities": communities, "localPreference": 200}});
    [
        cilium(
            "CiliumBGPClusterConfig",
            json!({"bgpInstances": [{"localASN": 64801, "peers": peers}]}),
        ),
        cilium(
            "CiliumBGPPeerConfig",
            json!({"families": families, "timers": {"holdTimeSeconds": 9, "keepAliveTimeSeconds": 3}}),
        ),
        cilium("CiliumBGPAdvertisement", json!({"advertisements": [entry]})),
    ]
}

#[test]
fn ciliums_service_advertisements_keep_their_selector_and_attributes() {
    let selector = json!({"matchLabels": {"public": "yes"}});
    let converted = convert(&advertising(&selector), 0);
    let names = converted
        .objects
        .iter()
        .filter(|object| object["kind"] == "BGPPeer")
        .map(|object| &object["metadata"]["name"]);
    let expected = json!({"serviceSelectors": [selector], "localPref": 200, "communities": ["64800:1", "1:1", "large:1:2:3", "65535:65281"], "peers": Vec::from_iter(names)});
    assert_eq!(converted.specs("BGPAdvertisement"), [&expected]);
    assert_eq!(
        converted.specs("BGPPeer")[1],
        &json!({"myASN": 64801, "peerASN": 64800, "peerAddress": "192.0.2.2", "holdTime": "9s", "keepaliveTime": "3s"})
    );
    for selector in [
        Value::Null,
        json!({"matchLabels": {"io.kubernetes.service.namespace": "shop"}}),
    ] {
        assert!(
            convert(&advertising(&selector), 1)
                .specs("BGPAdvertisement")
                .is_empty()
        );
    }
}

#[test]
fn ciliums_pools_and_layer_2_policies_select_no_more_than_before() {
    let pool = |key: &str| {
        let blocks =
            json!([{"cidr": "198.51.100.0/29"}, {"start": "2001:db8::5", "stop": "2001:db8::9"}]);
        cilium(
            "CiliumLoadBalancerIPPool",
            json!({"blocks": blocks, "allowFirstLastIPs": "No", "serviceSelector": {"matchLabels": {key: "shop"}}}),
        )
    };
    let never = ["Exists", "DoesNotExist"]
        .map(|operator| json!({"key": "untranslated", "operator": operator}));
    let addresses = ["198.51.100.1-198.51.100.6", "2001:db8::5-2001:db8::9"];
    let policy = |interface| {
        cilium(
            "CiliumL2AnnouncementPolicy",
            json!({"loadBalancerIPs": true, "interfaces": [interface]}),
        )
    };
    let converted = convert(
        &[pool("io.kubernetes.service.namespace"), policy("^eth0$")],
        0,
    );
    assert_eq!(
        converted.specs("IPAddressPool"),
        [&json!({"addresses": addresses, "serviceAllocation": {"namespaces": ["shop"]}})]
    );
    assert_eq!(
        converted.specs("L2Advertisement"),
        [&json!({"interfaces": ["eth0"]})]
    );
    let converted = convert(
        &[pool("io.kubernetes.service.name"), policy("^eth[0-9]+")],
        1,
    );
    assert_eq!(
        converted.specs("IPAddressPool"),
        [
            &json!({"addresses": addresses, "serviceAllocation": {"serviceSelectors": [{"matchExpressions": never}]}})
        ]
    );
    assert_has(&converted.notes, &["spec.interfaces[0] is not translated"]);
    assert!(converted.specs("L2Advertisement").is_empty());
}

#[test]
fn a_service_keeps_its_requested_address() {
    for (key, value) in [
        ("lbipam.cilium.io/ips", "198.51.100.7"),
        ("projectcalico.org/loadBalancerIPs", r#"["198.51.100.7"]"#),
    ] {
        let mut service = object("v1", "Service", "web", json!({}));
        service["metadata"]["annotations"] = json!({key: value});
        let annotations =
            &convert(std::slice::from_ref(&service), 0).objects[0]["metadata"]["annotations"];
        assert_eq!(
            annotations,
            &json!({key: value, "metallb.io/loadBalancerIPs": "198.51.100.7"})
        );
        service["spec"]["loadBalancerClass"] = "io.cilium/l2-announcer".into();
        assert_has(
            &convert(&[service], 1).notes,
            &["loadBalancerClass is not translated"],
        );
    }
}

#[test]
fn a_services_other_requests_are_named() {
    for (key, value, spec) in [
        ("service.cilium.io/src-ranges-policy", "deny", json!({})),
        (
            "lbipam.cilium.io/ips",
            "198.51.100.1,198.51.100.2",
            json!({}),
        ),
        (
            "lbipam.cilium.io/ips",
            "198.51.100.1",
            json!({"loadBalancerIP": "198.51.100.1"}),
        ),
    ] {
        let mut service = object("v1", "Service", "web", spec);
        service["metadata"]["annotations"] = json!({key: value});
        let converted = convert(std::slice::from_ref(&service), 1);
        assert_has(&converted.notes, &[&format!("{key} is not translated")]);
        assert_eq!(converted.objects, [service]);
    }
}

#[test]
fn a_router_gets_service_addresses_once_and_only_without_filters() {
    let mut configuration = configuration();
    configuration["spec"]["serviceLoadBalancerIPs"] = json!([{"cidr": "198.51.100.0/24"}]);
    let (mut again, mut filtered) = (peer(1), peer(2));
    again["spec"]["node"] = "n1".into();
    filtered["spec"]["filters"] = json!(["private"]);
    let converted = convert(&[configuration, peer(1), again, filtered], 1);
    let peers = converted.specs("BGPPeer").into_iter();
    assert_eq!(
        Vec::from_iter(peers.map(|spec| &spec["peerAddress"])),
        ["192.0.2.1"]
    );
}
