//! The hosts of EgressServices over several passes.

use model::egress_service::{EgressService, Status};

use super::*;
use crate::egress::services::{self, Backing, Services, label_changes};

fn service(namespace: &str, name: &str, address: &str) -> Services {
    let backing = Backing {
        addresses: vec![address.parse().unwrap()],
        pods: [("app".into(), "web".into())].into(),
        only_on: None,
    };
    [(
        ObjectKey::new(namespace, name),
        (EgressService::default(), Some(backing)),
    )]
    .into()
}

/// Returns the last object's status.
fn pass(world: &mut World, all: &mut Services, dead: Option<&model::NodeName>) -> Status {
    let record = |world: &mut World, all: &Services| {
        world
            .egress_requests
            .extend(all.iter().map(|(key, (object, _))| object.request(key)))
    };
    record(world, all);
    let answers = world
        .nodes
        .values()
        .map(|node| (node.internal_ips[0], Some(&node.name) != dead))
        .collect();
    let mut plans = services::assign(
        world,
        &[],
        (
            &Liveness {
                answers,
                local: None,
            },
            &Observed::default(),
        ),
        all,
        &[].into(),
    );
    for (key, (object, _)) in all.iter_mut() {
        object.status = plans[key].clone();
    }
    record(world, all);
    plans.pop_last().unwrap().1
}

#[test]
fn the_host_and_its_label_move_only_after_a_failure() {
    let (mut world, mut all) = (cluster(), service("shop", "web", "198.51.100.1"));
    let first = pass(&mut world, &mut all, None);
    let (old, label) = (
        first.host.unwrap(),
        "egress-service.k8s.ovn.org/shop-web".to_owned(),
    );
    world
        .nodes
        .get_mut(&old)
        .unwrap()
        .labels
        .insert(label.clone(), String::new());
    assert_eq!(label_changes(&world), []);
    assert!(uses(&world, &NetworkName::default_network()));
    let second = pass(&mut world, &mut all, Some(&old));
    assert_eq!(
        label_changes(&world),
        [
            (false, &old, label.clone()),
            (true, second.host.as_ref().unwrap(), label)
        ]
    );
    assert_eq!(second.slots, first.slots);
    assert_eq!(pass(&mut world, &mut all, None), second);
}

#[test]
fn the_policy_local_needs_an_endpoint_on_the_host() {
    let (mut world, mut all) = (cluster(), service("shop", "web", "198.51.100.1"));
    for node in [Some("n1"), Some("n3"), None].map(|name| name.map(model::NodeName::from)) {
        all.values_mut().next().unwrap().1.as_mut().unwrap().only_on =
            Some(node.iter().cloned().collect());
        let status = pass(&mut world, &mut all, None);
        assert_eq!(
            (status.problem.is_some(), status.host),
            (false, node.or(Some("n3".into())))
        );
    }
}

#[test]
fn an_object_cannot_take_an_address_or_a_label() {
    for (name, address, problem) in [
        ("x", "198.51.100.1", "EgressService a/b-c has it"),
        ("x", "192.0.2.1", "node n1"),
        ("c", "198.51.100.2", "label"),
    ] {
        let mut all = service("a", "b-c", "198.51.100.1");
        all.extend(service("a-b", name, address));
        let status = pass(&mut cluster(), &mut all, None);
        assert_eq!(status.host, None);
        assert!(status.problem.unwrap().contains(problem), "{problem}");
    }
}
