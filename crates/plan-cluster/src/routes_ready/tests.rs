//! Tests of `RoutesReady` on a cluster of four nodes.

use std::sync::Arc;

use model::node::NodeSubnets;
use model::{NodeName, route_digest};

use super::pacing::Turns;
use super::*;
use crate::advertise::plan_all;
use crate::samples::{mk_cudn, mk_managed};

fn default() -> NetworkName {
    NetworkName::default_network()
}

fn blue() -> NetworkName {
    mk_cudn("blue", 1).network_name()
}

fn ra(name: &str) -> Object {
    Object::Advertisement(name.to_owned())
}

fn cudn() -> Object {
    Object::Network("blue".to_owned())
}

fn targets() -> Targets {
    Targets {
        objects: [
            (cudn(), [blue()].into()),
            (ra("default"), [default()].into()),
            (ra("blue"), [blue()].into()),
            (ra("both"), [default(), blue()].into()),
        ]
        .into(),
        names: [(blue(), "blue".to_owned())].into(),
        ..Targets::default()
    }
}

/// Nodes n0 and up, with complete reports of both networks.
fn healthy(nodes: u8) -> Vec<Member> {
    let name = |n: u8| NodeName::from(format!("n{n}"));
    let subnet = |n: u8| format!("10.128.{n}.0/24").parse().unwrap();
    let all = (0..nodes).map(|n| (name(n), [subnet(n)].into()));
    let digests = route_digest::complete(&all.collect());
    let member = |n: u8| {
        let routes = Routes {
            digest: digests[&name(n)].clone(),
            ..Routes::default()
        };
        Member {
            name: name(n),
            subnets: [(default(), vec![subnet(n)]), (blue(), vec![subnet(n)])].into(),
            needs_subnets: true,
            is_unready: false,
            is_silent: false,
            report: Some(Arc::new(Report {
                fault: None,
                networks: [(default(), routes.clone()), (blue(), routes)].into(),
            })),
        }
    };
    (0..nodes).map(member).collect()
}

fn report(member: &mut Member) -> &mut Report {
    Arc::make_mut(member.report.as_mut().unwrap())
}

fn routes(member: &mut Member) -> &mut Routes {
    report(member).networks.get_mut(&default()).unwrap()
}

fn peers(nodes: &[&str], first: &str) -> Peers {
    Peers {
        count: nodes.len(),
        nodes: nodes.iter().copied().map(NodeName::from).collect(),
        first: Some(first.to_owned()),
    }
}

fn line(condition: &Condition) -> String {
    let (reason, message) = (&condition.reason, &condition.message);
    format!("{} {reason}: {message}", condition.word())
}

fn shown(members: &[Member], object: &Object) -> String {
    line(&Evaluator::default().conditions(&targets(), members)[object])
}

/// The default network's condition after a change to four healthy nodes.
fn after(change: impl FnOnce(&mut Vec<Member>)) -> String {
    let mut members = healthy(4);
    change(&mut members);
    shown(&members, &ra("default"))
}

fn all_lack_n3(members: &mut [Member]) {
    for member in &mut members[..3] {
        routes(member).missing = peers(&["n3"], "10.128.3.0/24: gone");
    }
}

#[test]
fn complete_reports_are_ready() {
    assert_eq!(after(|_| {}), "True RoutesReady: 4/4 nodes");
    assert_eq!(shown(&healthy(1), &cudn()), "True RoutesReady: 1/1 nodes");
}

#[test]
fn a_single_missing_route_names_the_node_that_lacks_it() {
    let gap = "10.128.1.0/24: in kernel, not in OVN";
    assert_eq!(
        after(|all| routes(&mut all[2]).missing = peers(&["n1"], gap)),
        format!("False RouteMissing: 3/4 nodes; n2 lacks {gap}")
    );
}

#[test]
fn a_node_that_all_others_complain_about_is_named() {
    assert_eq!(
        after(|all| all_lack_n3(all)),
        "False RouteMissing: 1/4 nodes; 3 nodes lack a route to n3"
    );
    let isolated = after(|all| {
        all_lack_n3(all);
        routes(&mut all[3]).missing = peers(&["n0", "n1", "n2"], "10.128.0.0/24: gone");
    });
    assert_eq!(
        isolated,
        "False RouteMissing: 0/4 nodes; n3 lacks 3 routes, such as 10.128.0.0/24: gone; 3 nodes lack a route to n3"
    );
}

#[test]
fn a_powered_off_node_is_named_although_its_last_report_is_complete() {
    let text = after(|all| {
        all[3].is_silent = true;
        for member in &mut all[..3] {
            routes(member).unreachable = peers(&["n3"], "n3");
        }
    });
    assert_eq!(
        text,
        "False PeersUnreachable: 0/4 nodes; n3 has stopped reporting; 3 nodes cannot reach n3"
    );
}

#[test]
fn whatever_is_not_known_makes_the_condition_unknown() {
    type Change = fn(&mut Member);
    let cases: [(Change, &str); 6] = [
        (|m| m.is_silent = true, "has stopped reporting"),
        (|m| m.is_unready = true, "is not Ready"),
        (|m| m.report = None, "has no NodeRoutes report"),
        (
            |m| report(m).networks.clear(),
            "does not report the network",
        ),
        (
            |m| routes(m).is_probing = true,
            "is still probing its paths",
        ),
        (
            |m| {
                m.is_silent = true;
                routes(m).missing = peers(&["n0"], "stale");
            },
            "has stopped reporting",
        ),
    ];
    for (change, text) in cases {
        assert_eq!(
            after(|all| change(&mut all[1])),
            format!("Unknown ReportsMissing: 3/4 nodes; n1 {text}")
        );
    }
}

#[test]
fn a_known_failure_outranks_an_unrelated_unknown() {
    let text = after(|all| {
        all[0].is_silent = true;
        routes(&mut all[2]).unreachable = peers(&["n1"], "n1");
    });
    assert_eq!(
        text,
        "False PeersUnreachable: 2/4 nodes; n2 cannot reach n1"
    );
}

#[test]
fn a_fault_on_a_node_outranks_the_complaints_of_others() {
    let text = after(|all| {
        routes(&mut all[0]).missing = peers(&["n1", "n2"], "10.128.1.0/24: gone");
        report(&mut all[3]).fault = Some(Fault {
            reason: OVN_NOT_APPLIED,
            text: "reports NorthdStalled".to_owned(),
        });
    });
    assert_eq!(
        text,
        "False OvnNotApplied: 2/4 nodes; n3 reports NorthdStalled"
    );
}

#[test]
fn reports_count_only_for_the_current_subnets() {
    let (mut evaluator, mut members) = (Evaluator::default(), healthy(4));
    assert!(evaluator.conditions(&targets(), &members)[&ra("default")].status);
    // The number of subnets stays the same.
    let other = vec!["10.128.9.0/24".parse().unwrap()];
    members[0].subnets.insert(default(), other);
    assert_eq!(
        line(&evaluator.conditions(&targets(), &members)[&ra("default")]),
        "Unknown ReportsMissing: 1/4 nodes; n1 has not reported routes for the current node subnets"
    );
}

#[test]
fn a_node_without_a_subnet_counts_only_if_it_needs_one() {
    let joined = |needs_subnets| {
        after(|all| {
            all.push(Member {
                name: "new".into(),
                subnets: NodeSubnets::default(),
                needs_subnets,
                ..all[0].clone()
            });
        })
    };
    assert_eq!(joined(false), "True RoutesReady: 4/4 nodes");
    assert_eq!(
        joined(true),
        "False NetworkNotBuilt: 4/5 nodes; new has no subnet of the network"
    );
    assert_eq!(
        after(Vec::clear),
        "Unknown ReportsMissing: no node has a subnet of the network"
    );
}

#[test]
fn an_advertisement_summarizes_its_networks() {
    let mut members = healthy(4);
    assert_eq!(
        shown(&members, &ra("both")),
        "True RoutesReady: default network: 4/4 nodes; 1/1 user-defined networks"
    );
    let see = "0/1 user-defined networks; see ClusterUserDefinedNetwork blue";
    let of_blue = report(&mut members[1]).networks.get_mut(&blue()).unwrap();
    of_blue.missing = peers(&["n0"], "10.128.0.0/24: gone");
    assert_eq!(
        shown(&members, &ra("both")),
        format!("False NetworkNotReady: default network: 4/4 nodes; {see}")
    );
    members[1].is_silent = true;
    assert_eq!(
        shown(&members, &ra("blue")),
        format!("Unknown ReportsMissing: {see}")
    );
}

#[test]
fn only_no_overlay_networks_and_their_advertisements_have_the_condition() {
    let mut world = mk_managed();
    let name = world.covering_default_network().remove(0);
    let mut geneve = mk_cudn("red", 2);
    geneve.network.as_mut().unwrap().transport = UserTransport::Geneve;
    world.cudns.insert("red".to_owned(), geneve);
    world.cudns.insert("blue".to_owned(), mk_cudn("blue", 1));
    let plans = plan_all(&world);
    let expected = [(cudn(), [blue()].into()), (ra(&name), [default()].into())];
    assert_eq!(Targets::of(&world, &plans).objects, expected.into());
    let network = world.networks.get_mut(&default()).unwrap();
    network.transport = model::network::Transport::Geneve;
    let objects = Targets::of(&world, &plans).objects;
    assert_eq!(objects.into_keys().collect::<Vec<_>>(), [cudn()]);
}

#[test]
fn objects_that_cover_the_same_network_take_turns() {
    let (mut turns, targets) = (Turns::default(), targets());
    let all = || BTreeSet::from([cudn(), ra("blue"), ra("default"), ra("removed")]);
    let first = [cudn(), ra("default"), ra("removed")];
    assert_eq!(turns.next(all(), &targets), first);
    assert!(turns.has_waiting());
    let second = [ra("blue"), ra("default"), ra("removed")];
    assert_eq!(turns.next(all(), &targets), second);
    assert!(turns.next(BTreeSet::new(), &targets).is_empty());
    assert!(!turns.has_waiting());
}
