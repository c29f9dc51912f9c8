//! Border nodes and host routes, from the annotations to frr.conf.

use std::sync::Arc;

use frr::config::NodeInput;
use model::frr::{PrefixRange, RemoteAs};
use model::intent::NetworkSelector;
use model::network::{Routing, Topology, Transport};
use model::node::{Fact, HOSTNAME_LABEL};
use model::{Asn, NodeName};

use super::*;
use crate::advertise::Plan;
use crate::samples::{
    add, add_advertisement, add_network, default_of, mk_source, mk_world, settle,
};

const ROUTER: &str = "172.30.0.100";

type Change = fn(&mut Cluster);

/// n1 and n2 have the label `edge`, and peer with a router.
fn cluster(annotations: &[(&str, &str)]) -> Cluster {
    let mut world = mk_world();
    world.features.shared_gateway = false;
    for node in world.nodes.values_mut() {
        let address = format!("{}/24", node.internal_ips[0]);
        node.primary = Fact::Known(vec![address.parse().unwrap()]);
        if node.name.as_str() != "n3" {
            node.labels.insert("edge".to_owned(), "yes".to_owned());
        }
    }
    settle(&mut world);
    let mut source = mk_source("edge", &[ROUTER]);
    source.node_selector = LabelSelector::label("edge", "yes");
    let neighbor = &mut source.routers[0].neighbors[0];
    neighbor.session.remote_as = RemoteAs::Number(Asn::try_from(65_000).unwrap());
    let prefix = "203.0.113.0/24".parse().unwrap();
    neighbor.receive.prefixes = vec![PrefixRange {
        prefix,
        ge: None,
        le: None,
    }];
    add(&mut world, source);
    add_advertisement(&mut world, "edge", 1, "edge");
    let ra = world.ras.get_mut("edge").unwrap().as_mut().unwrap();
    ra.networks.push(NetworkSelector::DefaultNetwork);
    let mut cluster = Cluster::new(world);
    annotate(&mut cluster, annotations);
    cluster
}

fn annotate(cluster: &mut Cluster, annotations: &[(&str, &str)]) {
    let all = annotations
        .iter()
        .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()));
    cluster
        .options
        .insert("edge".to_owned(), Options::of(&all.collect()));
}

fn apply(cluster: &mut Cluster) -> Plan {
    let plan = cluster.plan_advertisements().remove("edge").unwrap();
    cluster.frr.retain(|key, _| !plan.surplus.contains(key));
    plan.desired
        .values()
        .for_each(|object| add(cluster, Arc::clone(object)));
    plan
}

/// The node's frr.conf, which must have no lint.
fn rendered(cluster: &Cluster, node: &str) -> String {
    let node = &cluster.nodes[&NodeName::from(node)];
    let objects = cluster.frr.values().flatten();
    let objects = Vec::from_iter(
        objects
            .filter(|o| o.node_selector.matches(&node.labels))
            .cloned(),
    );
    let input = NodeInput {
        name: node.name.clone(),
        labels: &node.labels,
        hostname: node.hostname().to_owned(),
        objects: &objects,
        passwords: &frr::config::Passwords::new(),
    };
    let config = frr::merge::merge(&input).unwrap();
    assert_eq!(frr::lint(&config, &node.own_addresses()), []);
    frr::render(&config)
}

fn source_of(cluster: &Cluster) -> FrrConfiguration {
    let key = model::ObjectKey::new("frr-k8s-system", "edge");
    FrrConfiguration::clone(cluster.frr[&key].as_ref().unwrap())
}

fn add_layer2(cluster: &mut Cluster) {
    add_network(cluster, "flat", 1, "10.61.0.0/16/24", "edge");
    let network = cluster
        .networks
        .get_mut(&"cluster_udn_flat".into())
        .unwrap();
    (network.topology, network.transport) = (Topology::Layer2, Transport::Geneve);
}

#[test]
fn border_nodes_advertise_the_range_and_pass_the_routers_routes_on() {
    for has_fabric in [true, false] {
        let mut cluster = cluster(&[(BORDER_NODES, "edge=yes")]);
        if !has_fabric {
            default_of(&mut cluster).transport = Transport::Geneve;
            cluster.fabric = None;
            cluster.frr.retain(|key, _| key.name == "edge");
            cluster.ras.retain(|name, _| name == "edge");
        }
        let plan = apply(&mut cluster);
        assert!(
            plan.conditions.iter().all(|c| c.status),
            "{:?}",
            plan.conditions
        );
        assert_eq!(apply(&mut cluster), plan);
        let (border, inner) = (rendered(&cluster, "n1"), rendered(&cluster, "n3"));
        for line in [
            "172.30.0.100-allowed-ipv4 seq 1000000 permit 10.128.0.0/16\n",
            "172.30.0.100-noverlay-own seq 1000000 permit 10.128.0.0/16 le 32\n",
            "redistribute kernel route-map noverlay-border\n",
            "route-map 172.30.0.2-out permit 60001\n",
            "route-map 172.30.0.3-out permit 60001\n",
        ] {
            assert!(border.contains(line), "{line}{border}");
        }
        assert!(!border.contains("network 10.128.0.0/16"));
        assert_eq!(inner.matches("permit 203.0.113.0/24").count(), 2, "{inner}");
        assert!(inner.contains("neighbor 172.30.0.2 bfd\n"));
        assert!(!inner.contains(ROUTER) && !inner.contains("redistribute"));
    }
}

#[test]
fn a_node_that_loses_the_label_stops_advertising() {
    let mut cluster = cluster(&[(BORDER_NODES, "edge=yes")]);
    apply(&mut cluster);
    cluster
        .nodes
        .get_mut(&NodeName::from("n2"))
        .unwrap()
        .labels
        .remove("edge");
    apply(&mut cluster);
    assert!(!rendered(&cluster, "n2").contains(ROUTER));
    assert_eq!(
        rendered(&cluster, "n3")
            .matches("permit 203.0.113.0/24")
            .count(),
        1
    );
}

#[test]
fn a_border_node_with_a_malformed_annotation_keeps_its_sessions() {
    let mut cluster = cluster(&[(BORDER_NODES, "edge=yes")]);
    apply(&mut cluster);
    let before = ["n1", "n3"].map(|node| rendered(&cluster, node));
    let node = cluster.nodes.get_mut(&NodeName::from("n1")).unwrap();
    node.subnets = Fact::Malformed("not JSON".to_owned());
    apply(&mut cluster);
    assert_eq!(["n1", "n3"].map(|node| rendered(&cluster, node)), before);
}

#[test]
fn host_routes_come_from_the_networks_vrf_and_the_subnet_stays() {
    let mut cluster = cluster(&[(POD_ADDRESSES, "true")]);
    add_layer2(&mut cluster);
    apply(&mut cluster);
    let text = rendered(&cluster, "n1");
    for line in [
        "network 10.61.0.0/16\n",
        "172.30.0.100-allowed-ipv4 seq 1001000 permit 10.61.0.0/16 ge 32\n",
        "router bgp 64512 vrf flat\n address-family ipv4 unicast\n  redistribute kernel route-map noverlay-pods-1\n",
    ] {
        assert!(text.contains(line), "{line}{text}");
    }
    assert!(!text.contains("10.128.0.0/16 ge 32"));
}

#[test]
fn a_refused_annotation_keeps_the_objects() {
    let changes: [(Change, &str); 6] = [
        (
            |c| annotate(c, &[(BORDER_NODES, "edge=no")]),
            "selects no node",
        ),
        (
            |c| annotate(c, &[(BORDER_NODES, "a b")]),
            "\"a b\" is invalid; allowed: a label",
        ),
        (
            |c| annotate(c, &[(POD_ADDRESSES, "yes")]),
            "allowed: true, false",
        ),
        (
            |c| c.features.shared_gateway = true,
            "needs [gateway] mode = local",
        ),
        (
            |c| c.ras.get_mut("edge").unwrap().as_mut().unwrap().target_vrf = TargetVrf::Auto,
            "spec.targetVRF",
        ),
        (
            |c| {
                let mut other = mk_source("other", &[]);
                let config = "redistribute kernel".to_owned();
                other.raw = Some(model::frr::Raw {
                    priority: 0,
                    config,
                });
                add(c, other);
            },
            "FRRConfiguration frr-k8s-system/other",
        ),
    ];
    for (change, expected) in changes {
        let mut cluster = cluster(&[(BORDER_NODES, "edge=yes")]);
        let before = apply(&mut cluster);
        change(&mut cluster);
        let plan = apply(&mut cluster);
        assert!(
            !plan.accepted() && plan.conditions[0].message.contains(expected),
            "{plan:?}"
        );
        assert_eq!(plan.keep, before.desired.into_keys().collect());
    }
}

#[test]
fn what_has_no_effect_is_named() {
    let changes: [(Change, &str); 6] = [
        (
            |c| {
                let mut source = source_of(c);
                source.routers[0].prefixes = vec!["10.128.0.0/16".parse().unwrap()];
                add(c, source);
            },
            "cannot withdraw that range",
        ),
        (add_layer2, "because it is a Layer 2 network"),
        (
            |c| {
                let (mut other, own) = (source_of(c), LabelSelector::label(HOSTNAME_LABEL, "n2"));
                let mut first = other.clone();
                first.node_selector = LabelSelector::label(HOSTNAME_LABEL, "n1");
                (other.key.name, other.node_selector) = ("other".to_owned(), own);
                other.routers[0].asn = Asn::try_from(64_513).unwrap();
                add(c, first);
                add(c, other);
            },
            "its AS number 64513 differs from 64512",
        ),
        (
            |c| annotate(c, &[(POD_ADDRESSES, "true")]),
            "no selected network is a Layer 2",
        ),
        (
            |c| {
                if let Transport::NoOverlay(options) = &mut default_of(c).transport {
                    options.routing = Routing::Unmanaged;
                }
            },
            "its routing is unmanaged",
        ),
        (
            |c| {
                let mut source = mk_source("edge", &[ROUTER]);
                source.routers[0].neighbors[0].receive.all = true;
                add(c, source);
            },
            "it is an iBGP peer",
        ),
    ];
    for (change, expected) in changes {
        let mut cluster = cluster(&[(BORDER_NODES, "edge=yes")]);
        change(&mut cluster);
        let plan = apply(&mut cluster);
        assert!(
            plan.accepted() && plan.conditions[1].message.contains(expected),
            "{plan:?}"
        );
    }
}
