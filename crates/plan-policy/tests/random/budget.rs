//! The limits on all policies of a namespace.

use std::net::Ipv4Addr;

use model::{LabelSelector, ObjectKey};
use plan_policy::Planner;

use crate::cluster::{Change, Peer, PodSpec, PolicySpec, PortSpec, RuleSpec};

/// Namespaces `a` and `b` have one local pod each, with 2,000 addresses.
fn planner() -> Planner {
    let mut planner = Planner::default();
    for (id, namespace) in [(1, "a"), (2, "b")] {
        let (key, network) = (ObjectKey::new(namespace, "pod"), "default");
        let addresses = (0..2000).map(|n| Ipv4Addr::from_bits(u32::from(id) << 24 | n).into());
        let pod = PodSpec {
            labels: [].into(),
            network,
            addresses: addresses.collect(),
            attached_at: 0,
            ports: Vec::new(),
        };
        Change::Pod(key.clone(), Some(pod)).tell(&mut planner);
        Change::Port(
            key,
            Some(PortSpec {
                id: [id; 16],
                network,
            }),
        )
        .tell(&mut planner);
    }
    planner
}

#[test]
fn a_policy_over_the_budget_allows_nothing_until_there_is_room() {
    let pods = vec![Peer::Pods(None, LabelSelector::default()); 600];
    let blocks = vec![Peer::Block("0.0.0.0/0".parse().unwrap(), Vec::new()); 200_001];
    let nobody = vec![Peer::Pods(None, LabelSelector::label("app", "none")); 10_000];
    for (peers, limit) in [
        (nobody, "rules and selectors"),
        (pods, "pod addresses"),
        (blocks, "peers and ports"),
    ] {
        let policy = PolicySpec {
            selector: LabelSelector::default(),
            ingress: Some(vec![RuleSpec {
                peers,
                ports: Vec::new(),
            }]),
            egress: None,
        };
        let [old, new, other] = [("a", "old"), ("a", "new"), ("b", "other")]
            .map(|(namespace, name)| ObjectKey::new(namespace, name));
        let mut planner = planner();
        for key in [&old, &new, &other] {
            Change::Policy(key.clone(), Some(policy.clone())).tell(&mut planner);
            planner.plan();
        }
        assert!(planner.problem(&new).unwrap().contains(limit));
        assert_eq!(planner.problem(&old).or(planner.problem(&other)), None);
        let acls = |key: &ObjectKey| {
            let mut groups = planner.port_groups().values();
            groups
                .find(|group| group.policy == *key)
                .unwrap()
                .acls
                .len()
        };
        assert!((1..acls(&old)).contains(&acls(&new)));
        planner.set_policy(&old, None);
        assert!(planner.plan().policies.contains(&new));
        assert_eq!(planner.problem(&new), None);
    }
}

#[test]
fn a_recheck_follows_the_number_of_peers() {
    let peers = vec![Peer::Pods(None, LabelSelector::default()); 600];
    let policy = PolicySpec {
        selector: LabelSelector::default(),
        ingress: Some(vec![RuleSpec {
            peers,
            ports: Vec::new(),
        }]),
        egress: None,
    };
    let (mut planner, key) = (planner(), ObjectKey::new("a", "all"));
    Change::Policy(key.clone(), Some(policy)).tell(&mut planner);
    planner.plan();
    let more = PodSpec {
        labels: [].into(),
        network: "default",
        addresses: (0..2000)
            .map(|n| Ipv4Addr::from_bits(9 << 24 | n).into())
            .collect(),
        attached_at: 0,
        ports: Vec::new(),
    };
    for pod in [Some(more), None] {
        Change::Pod(ObjectKey::new("a", "more"), pod.clone()).tell(&mut planner);
        planner.recheck_budgets();
        planner.plan();
        assert_eq!(planner.problem(&key).is_some(), pod.is_some());
    }
}
