//! Outdated answers in adopt mode's state machine, and the checks of its plans.
//! In: one node's snapshot. Out: failed tests. Invariant: no time passes. Not here: whole rollouts (`offline`'s simulation).

use std::time::Duration;

use model::NetworkName;
use model::nb::{Occupied, Owner, Table};
use plan_node::adopt::requests::{ByNetwork, Tagged};
use plan_node::adopt::steps::Step;
use plan_node::adopt::{self, Observed, ObservedNetwork, Output, Routed, State, Translations};
use plan_node::{Plan, Snapshot};
use testkit::{mk_snapshot, mk_user_network, mk_view};

/// A node with one network, `red`.
fn red(id: u16) -> Snapshot {
    let mut view = mk_view(1);
    view.share.network = mk_user_network("red", id, &["10.128.0.0/16/24"], &["100.65.0.0/16"]);
    mk_snapshot(&view.node, &[view.share])
}

fn answers<Q, A: Clone>(requests: &ByNetwork<Q>, value: &A) -> ByNetwork<A> {
    let answers = requests.iter().map(|(name, request)| {
        let (id, value) = (request.id, value.clone());
        (name.clone(), Tagged { id, value })
    });
    answers.collect()
}

fn step(output: &Output) -> Option<Step> {
    output.plan.steps.get(&NetworkName::from("red")).copied()
}

#[test]
fn answers_about_a_deleted_network_do_not_count_for_its_successor() {
    let (name, mut state) = (NetworkName::from("red"), State::new(false));
    let mut observed = Observed::default();
    let network = ObservedNetwork {
        occupied: Some(Ok(Occupied {
            router_port: ["10.128.1.1".parse().unwrap()].into(),
            management_port: ["10.128.1.2".parse().unwrap()].into(),
            ..Occupied::default()
        })),
        ..ObservedNetwork::default()
    };
    observed.networks.insert(name.clone(), network);
    // The second round starts with the first one's answers.
    for snapshot in [red(3), red(4)] {
        let mut advance = |observed: &Observed| state.advance(Duration::ZERO, &snapshot, observed);
        let output = advance(&observed);
        assert_eq!(step(&output), None);
        assert!(output.plan.unknown.contains(&name) && output.unbuilt[&name].is_pending());
        observed.recovery = answers(&output.requests.recovery, &Ok(Default::default()));
        let output = advance(&observed);
        assert_eq!(step(&output), Some(Step::Absent));
        assert!(output.unbuilt[&name].is_pending());
        observed.preflight = answers(&output.requests.preflight, &Default::default());
        let output = advance(&observed);
        assert_eq!(step(&output), Some(Step::Untracked));
        assert_eq!(output.requests, Default::default());
    }
}

#[test]
fn a_failed_recovery_leaves_the_network_unchanged_and_is_repeated() {
    let (name, mut state) = (NetworkName::from("red"), State::new(true));
    let first = state.advance(Duration::ZERO, &red(3), &Observed::default());
    let observed = Observed {
        recovery: answers(&first.requests.recovery, &Err("nft timed out".to_owned())),
        ..Observed::default()
    };
    let output = state.advance(Duration::ZERO, &red(3), &observed);
    assert!(output.plan.unknown.contains(&name) && !output.is_removed);
    assert_eq!(output.unbuilt[&name].message, "nft timed out");
    assert_eq!(output.requests, first.requests);
}

#[test]
fn a_plan_that_lacks_a_prerequisite_is_rejected() {
    let view = mk_view(1);
    let snapshot = mk_snapshot(&view.node, &[view.share]);
    let name = NetworkName::default_network();
    let violations = |change: &dyn Fn(&mut Plan)| {
        let steps = [(name.clone(), Step::Steering)].into();
        let mut plan = adopt::plan(&snapshot, &steps, &Routed::default(), &Translations::new());
        change(&mut plan);
        let found = adopt::check::plan(&snapshot, &plan);
        let texts: Vec<String> = found.iter().map(|(_, why)| why.to_string()).collect();
        texts.join("; ")
    };
    let without = |table: Table| {
        violations(&|plan| {
            let rows = plan.north.get_mut(&Owner::Network(name.clone())).unwrap();
            rows.retain(|row, _| row.table != table);
        })
    };
    assert_eq!(violations(&|_| ()), "");
    for (found, expected) in [
        (
            violations(&|plan| plan.steering.rules.clear()),
            "without the ip rules",
        ),
        (
            violations(&|plan| plan.nft.sets.clear()),
            "without the nftables rules",
        ),
        (
            without(Table::PortGroup),
            "without the management port's ACLs",
        ),
        (
            without(Table::AddressSet),
            "noverlay_routed_default_v4, which is not in the plan",
        ),
    ] {
        assert!(found.contains(expected), "{found}");
    }
}
