//! Which nodes get the route filter, and what it denies.

use model::intent::NetworkSelector;
use model::network::{Routing, Transport};

use super::*;
use crate::fabric;
use crate::others::hold;
use crate::samples::{add, add_advertisement, default_of, mk_source, mk_world, settle};

fn node<'a>(world: &'a mut World, name: &str) -> &'a mut Node {
    world.nodes.get_mut(&name.into()).unwrap()
}

fn adopted() -> World {
    let mut world = mk_world();
    world.beside = true;
    node(&mut world, "n1").ovn_route_advertisements = Some(OvnRouteAdvertisements::Disabled);
    world
}

fn make_ready(world: &mut World, name: &str) {
    let node = node(world, name);
    node.underlay_ready = node.subnets.known().unwrap().clone();
}

/// The nodes whose FRR configuration has the filter, once everything is written.
fn filtered(world: &mut World) -> Vec<String> {
    settle(world);
    let has_filter = |node: &&Node| {
        let objects = world.frr.values().flatten();
        let objects = objects.filter(|object| object.node_selector.matches(&node.labels));
        let mut raw = objects.flat_map(|object| &object.raw);
        raw.any(|raw| {
            raw.config
                .contains(&format!("ip protocol bgp route-map {NAME}"))
        })
    };
    let nodes = world.nodes.values().filter(has_filter);
    nodes.map(|node| node.name.to_string()).collect()
}

#[test]
fn a_node_has_the_filter_unless_it_is_ready_or_labeled() {
    let mut world = adopted();
    assert_eq!(filtered(&mut world), ["n1", "n2", "n3"]);
    make_ready(&mut world, "n1");
    let labels = &mut node(&mut world, "n2").labels;
    labels.insert(HOST_RULES_LABEL.to_owned(), "boot".to_owned());
    assert_eq!(filtered(&mut world), ["n3"]);
}

#[test]
fn an_upgrade_takes_no_route_from_nodes_with_older_agents() {
    let mut world = mk_world();
    world.beside = true;
    make_ready(&mut world, "n1");
    make_ready(&mut world, "n2");
    assert_eq!(filtered(&mut world), ["n3"]);
}

#[test]
fn the_filter_denies_only_the_cluster_subnets() {
    let expected = "\
ip prefix-list noverlay-no-host-rules-v4 seq 1 permit 10.128.0.0/16 le 32
route-map noverlay-no-host-rules-v4 deny 1
 match ip address prefix-list noverlay-no-host-rules-v4
exit
route-map noverlay-no-host-rules-v4 permit 2
exit
line vty
exit
ip protocol bgp route-map noverlay-no-host-rules-v4
";
    let mut world = adopted();
    let unused = "192.168.0.0/16/24".parse().unwrap();
    default_of(&mut world).subnets.push(unused);
    let world = fabric::complete(world);
    assert_eq!(config(&world).as_deref(), Some(expected));
}

#[test]
fn unmanaged_routing_has_the_filter_too() {
    let mut world = adopted();
    world.fabric = None;
    let Transport::NoOverlay(options) = &mut default_of(&mut world).transport else {
        panic!("the sample uses Geneve");
    };
    options.routing = Routing::Unmanaged;
    add(&mut world, mk_source("own", &["172.30.0.101"]));
    add_advertisement(&mut world, "pods", 1, "none");
    let ra = world.ras.get_mut("pods").unwrap().as_mut().unwrap();
    ra.networks = vec![NetworkSelector::DefaultNetwork];
    make_ready(&mut world, "n1");
    assert_eq!(filtered(&mut world), ["n2", "n3"]);
    default_of(&mut world).transport = Transport::Geneve;
    assert_eq!(filtered(&mut world), [""; 0]);
}

#[test]
fn there_is_no_filter_in_build_mode_or_before_an_agent_has_seen_ovn_kubernetes() {
    let mut world = adopted();
    world.beside = false;
    assert_eq!(filtered(&mut world), [""; 0]);
    let mut world = mk_world();
    world.beside = true;
    assert_eq!(filtered(&mut world), [""; 0]);
}

#[test]
fn the_users_own_zebra_filter_is_not_replaced() {
    let mut world = adopted();
    let mut own = mk_source("own", &[]);
    own.raw = Some(Raw {
        priority: 0,
        config: "route-map source permit 1\nexit\n ip  protocol bgp route-map source\n".to_owned(),
    });
    add(&mut world, own);
    assert_eq!(filtered(&mut world), [""; 0]);
}

#[test]
fn the_filter_goes_when_ovn_kubernetes_advertises_routes_itself() {
    let mut world = adopted();
    settle(&mut world);
    node(&mut world, "n2").ovn_route_advertisements = Some(OvnRouteAdvertisements::Enabled);
    let nad = ObjectKey::new("ovn-kubernetes", "default");
    let hold = hold(&world, &fabric::plan(&world), &nad, false, None).unwrap();
    let plan = hold.plan(&world, PLAN).unwrap();
    assert!(plan.desired.is_empty());
    assert_eq!(plan.surplus, [object(&world, String::new()).key].into());
}
