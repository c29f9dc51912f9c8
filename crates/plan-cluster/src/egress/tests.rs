//! Tests the assignment over several passes.

mod observed;
mod services;

use model::egress::{ASSIGNABLE, Pod};
use model::node::Fact;
use model::user_network::Namespace;
use model::{LabelSelector, ObjectKey};

use super::*;
use crate::samples::{mk_node, mk_world};

fn cluster() -> World {
    let mut world = mk_world();
    world.nodes.clear();
    for number in 1..=3 {
        let mut node = mk_node(
            &format!("n{number}"),
            &format!("192.0.2.{number}"),
            None,
            None,
        );
        node.primary = Fact::Known(vec![format!("192.0.2.{number}/24").parse().unwrap()]);
        node.labels
            .extend((number < 3).then(|| (ASSIGNABLE.to_owned(), String::new())));
        world.nodes.insert(node.name.clone(), node);
    }
    world
        .namespaces
        .insert("shop".to_owned(), Namespace::default());
    world
}

fn request<'a>(world: &'a mut World, name: &str, addresses: &[&str]) -> &'a mut Request {
    let request = world.egress_requests.entry(name.to_owned()).or_default();
    request.addresses = addresses.iter().map(|text| text.parse().unwrap()).collect();
    request.namespaces = Some(LabelSelector::default());
    request
}

/// Applies a pass, checks that a second one changes nothing, and returns the nodes of all addresses.
fn settle(world: &mut World, answers: &[bool]) -> String {
    let answers = probe_targets(world)
        .into_iter()
        .zip(answers.iter().copied())
        .collect();
    let liveness = Liveness {
        answers,
        local: None,
    };
    let plan = assign(world, &[], &liveness);
    for (name, request) in &mut world.egress_requests {
        request.assignment = plan[name].clone();
    }
    assert_eq!(assign(world, &[], &liveness), plan);
    Vec::from_iter(
        plan.values()
            .flat_map(|one| one.nodes.values())
            .map(|node| node.as_str()),
    )
    .join(" ")
}

#[test]
fn addresses_are_spread_and_move_only_to_a_healthier_node() {
    let mut world = cluster();
    request(&mut world, "a", &["192.0.2.10", "192.0.2.11"]);
    assert_eq!(settle(&mut world, &[]), "n1 n2");
    let slots = world.egress_requests["a"].assignment.slots.clone();
    for answers in [&[true][..], &[false], &[false, false]] {
        assert_eq!(settle(&mut world, answers), "n1 n2");
    }
    assert_eq!(settle(&mut world, &[false, true]), "n2 n2");
    assert_eq!(settle(&mut world, &[true, true]), "n2 n2");
    world.nodes.get_mut(&"n2".into()).unwrap().ready = Some(false);
    assert_eq!(settle(&mut world, &[true, true]), "n2 n2");
    assert_eq!(settle(&mut world, &[false, false]), "n1 n1");
    assert_eq!(world.egress_requests["a"].assignment.slots, slots);
}

#[test]
fn an_unusable_address_is_reported_and_another_controllers_stays() {
    for (address, why) in [
        ("192.0.2.3", "an address of node n3"),
        ("192.0.2.20", "EgressIP theirs has it"),
        ("10.128.0.9", "a pod address of network default"),
        ("198.51.100.1", "has it in a subnet"),
    ] {
        let mut world = cluster();
        request(&mut world, "theirs", &["192.0.2.20"])
            .assignment
            .nodes
            .insert("192.0.2.20".parse().unwrap(), "n3".into());
        request(&mut world, "a", &[address, "192.0.2.10"]);
        assert_eq!(settle(&mut world, &[]), "n1 n3");
        let problem = world.egress_requests["a"]
            .assignment
            .problem
            .clone()
            .unwrap();
        assert!(
            problem.contains(address) && problem.contains(why),
            "{problem}"
        );
        assert!(world.egress_requests["theirs"].is_external());
    }
}

#[test]
fn pods_share_the_addresses_and_have_no_exit_in_another_family() {
    let mut world = cluster();
    request(&mut world, "a", &["192.0.2.10", "192.0.2.11"]);
    settle(&mut world, &[]);
    let mut used = BTreeSet::new();
    for number in 0..20 {
        let pod = Pod {
            key: ObjectKey::new("shop", format!("web-{number}")),
            network: NetworkName::default_network(),
            labels: BTreeMap::new(),
            namespace_labels: BTreeMap::new(),
        };
        used.insert(
            pod.exit(&world.egress_requests, Family::V4)
                .unwrap()
                .1
                .unwrap()
                .slot,
        );
        assert_eq!(
            pod.exit(&world.egress_requests, Family::V6),
            Some(("a", None))
        );
    }
    assert_eq!(used.len(), 2);
}

#[test]
fn a_new_address_avoids_the_leaders_node() {
    let mut world = cluster();
    request(&mut world, "a", &["192.0.2.10"]);
    let liveness = Liveness {
        local: "192.0.2.1".parse().ok(),
        ..Liveness::default()
    };
    assert!(
        assign(&world, &[], &liveness)["a"]
            .nodes
            .values()
            .eq([&"n2".into()])
    );
}

#[test]
fn network_and_broadcast_addresses_are_refused() {
    let mut world = cluster();
    request(
        &mut world,
        "a",
        &["192.0.2.0", "192.0.2.254", "192.0.2.255"],
    );
    assert_eq!(settle(&mut world, &[]), "n1");
}
