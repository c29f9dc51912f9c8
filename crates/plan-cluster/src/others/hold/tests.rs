//! When writes are held, and which objects stay.

use model::network::Transport;
use model::node::OvnRouteAdvertisements::Leftover;
use model::user_network::Attachment;

use super::*;
use crate::RA_KEY;
use crate::samples::{default_of, mk_world, settle};

fn default() -> ObjectKey {
    ObjectKey::new("ovn-kubernetes", "default")
}

fn managed() -> String {
    fabric::advertisement_name(&NetworkName::default_network())
}

/// Adopt mode, with no object written and no report.
fn fresh() -> World {
    World {
        beside: true,
        ..mk_world()
    }
}

/// All nodes are ready and have their objects. The node-agents are too old to report.
fn running() -> World {
    let mut world = fresh();
    for node in world.nodes.values_mut() {
        node.underlay_ready = node.subnets.known().unwrap().clone();
    }
    settle(&mut world);
    world
}

fn node<'a>(world: &'a mut World, name: &str) -> &'a mut Node {
    world.nodes.get_mut(&NodeName::from(name)).unwrap()
}

fn roll_back_nodes(world: &mut World) {
    for node in world.nodes.values_mut() {
        node.underlay_ready.clear();
    }
}

/// OVN-Kubernetes accepts the managed RouteAdvertisements.
fn accept(world: &mut World) {
    let attachment = Attachment {
        annotations: [(RA_KEY.to_owned(), format!("[{:?}]", managed()))].into(),
        ..Attachment::default()
    };
    world.attachments.insert(default(), attachment);
}

fn after(world: &World, before: Option<&Hold>) -> Option<Hold> {
    hold(world, &fabric::plan(world), &default(), false, before)
}

/// How many of the fabric's FRRConfigurations are written, kept and deleted.
fn fabric_objects(world: &World, hold: &Hold) -> [usize; 3] {
    let complete = fabric::complete(world.clone());
    let plan = hold.plan(&complete, &fabric::base_name()).unwrap();
    [plan.desired.len(), plan.keep.len(), plan.surplus.len()]
}

#[test]
fn the_fabric_waits_for_a_node_agent() {
    let mut world = fresh();
    let held = after(&world, None).unwrap();
    assert_eq!(held.problem.reason, "AwaitingNodeAgents");
    assert_eq!(fabric_objects(&world, &held), [0, 0, 0]);
    assert_eq!(held.plan(&world, "an-administrators"), None);
    for report in [Disabled, Leftover] {
        node(&mut world, "n2").ovn_route_advertisements = Some(report);
        assert_eq!(after(&world, Some(&held)), None);
    }
    assert_eq!(after(&mk_world(), None), None, "build mode");
}

#[test]
fn older_node_agents_keep_their_objects_and_get_missing_ones() {
    let mut world = running();
    assert_eq!(after(&world, None), None);
    let mut idle = world.clone();
    roll_back_nodes(&mut idle);
    assert_eq!(after(&idle, None), None);
    world.ras.clear();
    assert_eq!(after(&world, None), None);
}

#[test]
fn one_report_of_enabled_deletes_the_advertisements_and_then_the_fabric() {
    let mut world = running();
    node(&mut world, "n1").ovn_route_advertisements = Some(Disabled);
    node(&mut world, "n3").ovn_route_advertisements = Some(Enabled);
    node(&mut world, "n3").ready = Some(false);
    let held = after(&world, None).unwrap();
    assert_eq!(held.cause, Cause::Reported("n3".into()));
    assert!(held.advertisements.is_empty() && held.keeps_fabric);
    assert_eq!(fabric_objects(&world, &held), [0, 6, 0]);
    roll_back_nodes(&mut world);
    let held = after(&world, Some(&held)).unwrap();
    assert!(!held.keeps_fabric);
    assert_eq!(fabric_objects(&world, &held), [0, 0, 6]);
    node(&mut world, "n3").ovn_route_advertisements = Some(Disabled);
    assert_eq!(after(&world, Some(&held)), None);
}

#[test]
fn without_reports_an_accepted_advertisement_is_deleted_and_not_created_again() {
    let mut world = running();
    accept(&mut world);
    let held = after(&world, None).unwrap();
    assert_eq!(held.cause, Cause::Accepted(default()));
    assert!(held.advertisements.is_empty() && held.keeps_fabric);
    world.ras.clear();
    world.attachments.clear();
    node(&mut world, "n1").ovn_route_advertisements = Some(Leftover);
    assert_eq!(after(&world, Some(&held)).as_ref(), Some(&held));
    node(&mut world, "n1").ovn_route_advertisements = Some(Disabled);
    assert_eq!(after(&world, Some(&held)), None);
}

#[test]
fn an_annotation_keeps_the_objects_until_a_rollback() {
    let mut world = running();
    node(&mut world, "n1").ovn_route_advertisements = Some(Disabled);
    accept(&mut world);
    let held = after(&world, None).unwrap();
    assert_eq!(held.cause, Cause::Annotated(default()));
    assert_eq!(held.advertisements, [managed()].into());
    // A node that never rolls back does not keep the object that stops SNAT.
    let held = hold(&world, &fabric::plan(&world), &default(), true, None).unwrap();
    assert!(held.advertisements.is_empty() && held.keeps_fabric);
    world.ras.clear();
    world.attachments.clear();
    let plan = fabric::plan(&world);
    let later = hold(&world, &plan, &default(), true, Some(&held));
    assert_eq!(later.as_ref(), Some(&held));
    assert_eq!(
        after(&world, Some(&held)),
        None,
        "the rollback is cancelled"
    );
}

#[test]
fn with_geneve_all_managed_objects_are_deleted_under_every_hold() {
    for report in [None, Some(Enabled), Some(Disabled), Some(Leftover)] {
        let mut world = running();
        accept(&mut world);
        node(&mut world, "n1").ovn_route_advertisements = report;
        let before = after(&world, None);
        default_of(&mut world).transport = Transport::Geneve;
        let held = after(&world, before.as_ref()).unwrap();
        assert!(held.advertisements.is_empty() && !held.keeps_fabric);
        assert_eq!(fabric_objects(&world, &held), [0, 0, 6], "{report:?}");
    }
}
