//! The limits on all policies of a namespace, and of a node.

use std::net::Ipv4Addr;

use model::{LabelSelector, ObjectKey};
use plan_policy::Planner;

use crate::cluster::{Change, Peer, PodSpec, PolicySpec, PortSpec, RuleSpec};

/// Namespaces `a`, `b` and `c` have one local pod each, with 2,000 addresses.
fn planner() -> Planner {
    let mut planner = Planner::default().with_shared_rules();
    for (id, namespace) in [(1, "a"), (2, "b"), (3, "c")] {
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

/// Admits the pods of `namespace` in one rule for each of `count` ports.
fn on_ports(namespace: &str, count: u16) -> std::sync::Arc<plan_policy::Policy> {
    use plan_policy::{PodPeer, PolicyPort, PortMatch, Protocol, Rule, Scope};
    let rule = |port| Rule {
        peers: Some(plan_policy::Peers {
            pods: vec![PodPeer {
                scope: Scope::Named(namespace.to_owned()),
                selector: (&LabelSelector::default()).into(),
            }],
            ..Default::default()
        }),
        ports: vec![PolicyPort {
            protocol: Protocol::Tcp,
            port: PortMatch::Range(port, port),
        }],
    };
    let policy = plan_policy::Policy {
        ingress: Some((1..=count).map(rule).collect()),
        ..Default::default()
    };
    policy.into()
}

#[test]
fn a_full_node_rejects_large_policies_but_neither_small_nor_shared_ones() {
    let mut planner = planner();
    let mut add = |namespace: &str, name: &str, policy| {
        let key = ObjectKey::new(namespace, name);
        planner.set_policy(&key, Some(policy));
        planner.plan();
        planner.problem(&key).map(str::to_owned)
    };
    assert_eq!(add("a", "most", on_ports("a", 1000)), None);
    assert_eq!(add("b", "rest", on_ports("b", 500)), None);
    assert_eq!(add("c", "shared", on_ports("a", 900)), None);
    let problem = add("b", "more", on_ports("c", 100)).unwrap();
    assert!(problem.contains("all namespaces expand to more than 3000000 pod addresses"));
    planner.set_policy(&ObjectKey::new("c", "shared"), None);
    let small = ObjectKey::new("c", "small");
    planner.set_policy(&small, Some(on_ports("c", 10)));
    planner.plan();
    assert_eq!(planner.problem(&small), None);
    planner.set_policy(&ObjectKey::new("a", "most"), None);
    planner.plan();
    assert_eq!(planner.problem(&ObjectKey::new("b", "more")), None);
}

#[test]
fn a_full_node_keeps_the_policies_that_are_in_effect() {
    let mut planner = planner();
    for (namespace, ports) in [("a", 1000), ("b", 500), ("c", 10)] {
        let key = ObjectKey::new(namespace, "policy");
        planner.set_policy(&key, Some(on_ports(namespace, ports)));
        planner.plan();
    }
    planner.recheck_budgets();
    planner.plan();
    for namespace in ["a", "b", "c"] {
        assert_eq!(planner.problem(&ObjectKey::new(namespace, "policy")), None);
    }
}
