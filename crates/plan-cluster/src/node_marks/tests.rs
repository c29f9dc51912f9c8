//! The marks of three nodes through switches, drains, reboots and outages.

use super::*;
use crate::samples::mk_world;

const RENEWAL: Duration = Duration::from_secs(3);

/// Three ready nodes, to which every planned change is applied.
struct Cluster {
    planner: Planner,
    nodes: Vec<Node>,
    boots: [&'static str; 3],
    silent: [bool; 3],
    marked: [bool; 3],
}

impl Cluster {
    fn new() -> Self {
        let mut cluster = Self {
            planner: Planner::default(),
            nodes: mk_world().nodes.into_values().collect(),
            boots: ["first"; 3],
            silent: [false; 3],
            marked: [false; 3],
        };
        (0..3).for_each(|node| cluster.set_ready(node, true));
        cluster
    }

    fn set_ready(&mut self, node: usize, is_ready: bool) {
        let node = &mut self.nodes[node];
        let subnets = node.subnets.known().filter(|_| is_ready);
        node.underlay_ready = subnets.cloned().unwrap_or_default();
    }

    fn pass(&mut self, second: u64) -> usize {
        let members = self.nodes.iter().enumerate().map(|(at, node)| Member {
            is_silent: self.silent[at],
            is_marked_silent: self.marked[at],
            ..Member::new(node, self.boots[at])
        });
        let members: Vec<Member<'_>> = members.collect();
        let changes = (self.planner).plan(&members, Duration::from_secs(second), RENEWAL);
        for change in &changes {
            let at = self.nodes.iter().position(|n| n.name == change.node);
            let at = at.unwrap();
            let labels = &mut self.nodes[at].labels;
            match change.entry() {
                ("labels", key, Some(value)) => drop(labels.insert(key.into(), value.into())),
                ("labels", key, None) => drop(labels.remove(key)),
                (_, _, value) => self.marked[at] = value.is_some(),
            }
        }
        changes.len()
    }

    fn labeled(&mut self) -> Vec<bool> {
        self.pass(0);
        assert_eq!(self.pass(0), 0, "a second pass writes");
        let nodes = self.nodes.iter();
        Vec::from_iter(nodes.map(|node| node.labels.contains_key(HOST_RULES_LABEL)))
    }
}

#[test]
fn a_node_gets_the_label_once_it_is_ready_and_keeps_it_through_a_drain() {
    let mut cluster = Cluster::new();
    cluster.set_ready(2, false);
    assert_eq!(cluster.labeled(), [true, true, false]);
    cluster.set_ready(2, true);
    assert_eq!(cluster.labeled(), [true; 3]);
    cluster.set_ready(2, false);
    assert_eq!(cluster.labeled(), [true; 3]);
}

#[test]
fn a_reboot_removes_the_label_until_the_node_is_ready_again() {
    let mut cluster = Cluster::new();
    cluster.pass(0);
    cluster.boots[1] = "second";
    cluster.set_ready(1, false);
    assert_eq!(cluster.labeled(), [true, false, true]);
    cluster.set_ready(1, true);
    assert_eq!(cluster.labeled(), [true; 3]);
}

#[test]
fn a_silent_agent_costs_the_label_only_after_a_rollback() {
    let mut cluster = Cluster::new();
    cluster.pass(0);
    cluster.silent = [false, true, true];
    cluster.set_ready(2, false);
    assert_eq!(cluster.labeled(), [true, true, false]);
}

#[test]
fn nothing_is_left_after_the_last_rollback() {
    let mut cluster = Cluster::new();
    cluster.silent[0] = true;
    cluster.pass(0);
    cluster.pass(3);
    assert_eq!(cluster.marked, [true, false, false]);
    (0..3).for_each(|node| cluster.set_ready(node, false));
    assert_eq!(cluster.labeled(), [false; 3]);
    assert_eq!(cluster.marked, [false; 3]);
}

#[test]
fn a_silent_agent_is_marked_after_one_more_interval_and_unmarked_at_once() {
    let mut cluster = Cluster::new();
    cluster.silent[1] = true;
    for (second, is_marked) in [(10, false), (12, false), (13, true), (14, true)] {
        cluster.pass(second);
        assert_eq!(cluster.marked, [false, is_marked, false], "{second}");
    }
    assert!(!cluster.planner.is_waiting());
    cluster.silent[1] = false;
    cluster.pass(15);
    assert_eq!(cluster.marked, [false; 3]);
}

#[test]
fn agents_that_return_one_by_one_after_an_outage_are_not_marked() {
    let mut cluster = Cluster::new();
    for (second, silent) in [
        (0, [true; 3]),
        (60, [true; 3]),
        (61, [false, true, true]),
        (63, [false, false, true]),
        (64, [false; 3]),
    ] {
        cluster.silent = silent;
        cluster.pass(second);
        assert_eq!(cluster.marked, [false; 3], "{second}");
    }
}
