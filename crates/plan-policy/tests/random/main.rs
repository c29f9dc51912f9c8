//! Applies random sequences of changes, and checks the planner after each batch against a new planner and a naive evaluator.
#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test"
)]

mod acls;
mod admin;
mod budget;
mod cluster;
mod naive;
mod segments;
mod shared;

use std::collections::{BTreeMap, BTreeSet};

use plan_policy::{Action, Connection, Planner, logging};
use proptest::prelude::*;

use crate::cluster::{Cluster, change};

/// Every row that differs must be named, because the writer compares no others.
fn assert_reported<T: PartialEq>(
    old: &BTreeMap<String, T>,
    new: &BTreeMap<String, T>,
    reported: &BTreeSet<String>,
) {
    for name in old.keys().chain(new.keys()) {
        assert!(
            old.get(name) == new.get(name) || reported.contains(name),
            "{name}"
        );
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn incremental_plans_equal_fresh_ones(batches in prop::collection::vec(prop::collection::vec(change(), 1..6), 1..24)) {
        let (mut cluster, mut planner) = (Cluster::default(), Cluster::default().planned());
        for batch in batches {
            let (groups, sets) = (planner.port_groups().clone(), planner.address_sets().clone());
            for change in batch {
                change.tell(&mut planner);
                cluster.apply(change);
            }
            let changes = planner.plan();
            let fresh = cluster.planned();
            prop_assert_eq!(planner.port_groups(), fresh.port_groups());
            prop_assert_eq!(planner.address_sets(), fresh.address_sets());
            assert_reported(&groups, planner.port_groups(), &changes.port_groups);
            assert_reported(&sets, planner.address_sets(), &changes.address_sets);
            for (name, reported) in &changes.addresses {
                let difference = &sets[name].addresses ^ &planner.address_sets()[name].addresses;
                prop_assert!(difference.is_subset(reported));
            }
            prop_assert_eq!(planner.needs_remote_pods(), fresh.needs_remote_pods());
        }
    }

    #[test]
    fn logs_change_no_verdict_and_name_the_deciding_rule(changes in prop::collection::vec(change(), 30..80)) {
        let mut cluster = Cluster::default();
        changes.into_iter().for_each(|change| cluster.apply(change));
        let mut planner = cluster.planned();
        let plain = planner.port_groups().clone();
        let policies = BTreeSet::from_iter(plain.values().map(|group| &group.policy));
        let set = |planner: &mut Planner, actions: &[Action]| {
            for key in &policies {
                let owner = if key.namespace.is_empty() { &key.name } else { &key.namespace };
                planner.set_logging(owner, actions.iter().map(|action| (*action, "info")).collect());
            }
            planner.plan()
        };
        let changes = set(&mut planner, &[Action::Accept, Action::Deny]);
        assert_reported(&plain, planner.port_groups(), &changes.port_groups);
        let logs = BTreeMap::from_iter(policies.iter().flat_map(|key| planner.logs(key).unwrap()));
        let acls = acls::Compiled::of(&planner);
        for packet in cluster.packets() {
            prop_assert_eq!(acls.allows(&packet, cluster.has_tiers), naive::allows(&cluster, &packet), "{:?}", packet);
            let Some((protocol, port)) = packet.destination.filter(|_| cluster.has_tiers) else { continue };
            let (network, peer) = (&packet.port.network.into(), model::Prefix::host(packet.peer));
            let connection = Connection { pod: packet.pod, network, direction: packet.direction, peer, protocol, port };
            let Some(decision) = planner.decide(&connection) else { continue };
            let name = |key, rule| logging::name(key, packet.direction, rule);
            let admin = planner.decide_admin(&connection);
            let expected: BTreeSet<_> = match &admin {
                Some(admin) => [name(&admin.policy, Some(admin.rule))].into(),
                None if decision.allows() => decision.allowing.iter().map(|(key, rule)| name(key, Some(*rule))).collect(),
                None => decision.isolating.iter().map(|key| name(key, None)).collect(),
            };
            let logged = BTreeSet::from_iter(acls.deciding(&packet, true).into_iter().filter_map(|acl| Some(logs.get(acl)?.name.clone())));
            prop_assert!(logged.is_subset(&expected) && logged.is_empty() == expected.is_empty(), "{:?} {:?}", logged, expected);
        }
        set(&mut planner, &[]);
        prop_assert_eq!(planner.port_groups(), &plain);
    }

    #[test]
    fn acls_allow_exactly_what_the_policies_allow(changes in prop::collection::vec(change(), 30..80)) {
        let mut cluster = Cluster::default();
        changes.into_iter().for_each(|change| cluster.apply(change));
        let planner = cluster.planned();
        let acls = acls::Compiled::of(&planner);
        for packet in cluster.packets() {
            let is_allowed = acls.allows(&packet, cluster.has_tiers);
            prop_assert_eq!(is_allowed, naive::allows(&cluster, &packet), "{:?}", packet);
            let Some((protocol, port)) = packet.destination else { continue };
            let (network, peer) = (&packet.port.network.into(), model::Prefix::host(packet.peer));
            let connection = Connection { pod: packet.pod, network, direction: packet.direction, peer, protocol, port };
            let namespaced = planner.decide(&connection).map(|decision| decision.allows());
            let decision = planner.decide_admin(&connection).map_or(namespaced, |admin| admin.allows);
            let expected = cluster.pods.contains_key(packet.pod).then_some(is_allowed);
            prop_assert_eq!(decision, expected, "{:?}", packet);
        }
        for key in cluster.ports.keys() {
            let is_member = planner.port_groups().values().any(|group| group.ports.contains(&cluster.ports[key].id));
            prop_assert_eq!(planner.isolates(key), is_member);
        }
    }
}

#[test]
fn a_remote_pod_changes_only_the_sets_that_select_it() {
    use cluster::{Change, Peer, PodSpec, PolicySpec, PortSpec, RuleSpec};
    use model::{LabelSelector, ObjectKey};

    let pod = |app: &str, last: u8| PodSpec {
        labels: [("app".to_owned(), app.to_owned())].into(),
        network: "default",
        addresses: vec![[10, 0, 0, last].into()],
        attached_at: 0,
        ports: Vec::new(),
    };
    let policy = |selects: &str, from: &str| PolicySpec {
        selector: LabelSelector::label("app", selects),
        ingress: Some(vec![RuleSpec {
            peers: vec![Peer::Pods(None, LabelSelector::label("app", from))],
            ports: Vec::new(),
        }]),
        egress: None,
    };
    let key = |name| ObjectKey::new("a", name);
    let port = PortSpec {
        id: [1; 16],
        network: "default",
    };
    let mut planner = Planner::default();
    for change in [
        Change::Pod(key("local"), Some(pod("web", 1))),
        Change::Port(key("local"), Some(port)),
        Change::Policy(key("first"), Some(policy("web", "client"))),
        Change::Policy(key("same-peers"), Some(policy("web", "client"))),
        Change::Policy(key("other-peers"), Some(policy("web", "other"))),
        Change::Policy(key("no-local-pod"), Some(policy("db", "web"))),
    ] {
        change.tell(&mut planner);
    }
    planner.plan();
    assert_eq!(planner.port_groups().len(), 3);
    assert_eq!(
        planner.address_sets().len(),
        4,
        "two selectors and two families"
    );

    Change::Pod(key("remote"), Some(pod("client", 2))).tell(&mut planner);
    let changes = planner.plan();
    assert_eq!(
        (
            changes.policies.len(),
            changes.port_groups.len(),
            changes.address_sets.len()
        ),
        (0, 0, 1)
    );
}
