//! Administrator policies in cases that random clusters do not reach.

use std::sync::Arc;

use model::{Family, ObjectKey};
use plan_policy::{
    Action, AdminPolicy, AdminRule, Labels, NamedPort, Peers, Planner, Pod, PodPeer, PolicyPort,
    PortMatch, Protocol, Rule, Scope, Selector, SwitchPort, Tier,
};

/// A planner with one local port, and one policy whose rules match all pods.
fn planner(actions: impl IntoIterator<Item = Action>) -> Planner {
    planner_with_ports(actions, &[])
}

fn planner_with_ports(actions: impl IntoIterator<Item = Action>, ports: &[PolicyPort]) -> Planner {
    let all = PodPeer {
        scope: Scope::Matching(Selector::default()),
        selector: Selector::default(),
    };
    let rule = |action| AdminRule {
        action,
        traffic: Rule {
            peers: Some(Peers {
                pods: vec![all.clone()],
                ..Peers::default()
            }),
            ports: ports.to_vec(),
        },
        nodes: Vec::new(),
    };
    let policy = AdminPolicy {
        tier: Tier::Admin,
        priority: 0,
        ingress: Vec::new(),
        egress: actions.into_iter().map(rule).collect(),
        subject: all,
        problems: Vec::new(),
    };
    let port = SwitchPort {
        name: "a_p".to_owned(),
        network: "default".into(),
        families: [Family::V4].into(),
    };
    let mut planner = Planner::default();
    planner.set_has_tiers(true);
    planner.set_port(&ObjectKey::new("a", "p"), [1; 16], Some(port));
    planner.set_admin_policy(&ObjectKey::new("", "policy"), Some(Arc::new(policy)));
    planner.plan();
    planner
}

#[test]
fn a_pod_with_oversized_labels_is_a_peer_only_of_deny_rules() {
    for (action, count) in [(Action::Deny, 1), (Action::Accept, 0)] {
        let (mut planner, key) = (planner([action]), ObjectKey::new("a", "large"));
        let pod = Pod {
            key: key.clone(),
            labels: Labels::unknown(),
            network: "default".into(),
            addresses: [[10, 0, 0, 1].into()].into(),
            attached_at: 0,
            ports: [].into(),
        };
        planner.set_pod(&key, Some(Arc::new(pod)));
        let set = planner.address_sets().values().next().unwrap();
        assert_eq!(set.addresses.len(), count);
    }
}

#[test]
fn rules_without_a_priority_or_tier_only_deny_and_are_a_fault() {
    let mut planner = planner([Action::Accept, Action::Pass].repeat(16_400));
    assert!(planner.fault().unwrap().contains("no ACL priority left"));
    let acls = planner.port_groups().values().flat_map(|group| &group.acls);
    let last = acls.filter(|acl| acl.verdict.priority() <= 1);
    assert_eq!(
        Vec::from_iter(last.map(|acl| acl.verdict.action())),
        ["drop"]
    );
    planner.set_has_tiers(false);
    planner.plan();
    assert!(planner.fault().unwrap().contains("no ACL tiers"));
}

#[test]
fn a_named_port_is_resolved_by_any_protocol() {
    let ports = Protocol::ALL.map(|protocol| PolicyPort {
        protocol,
        port: PortMatch::Named("http".to_owned()),
    });
    let mut planner = planner_with_ports([Action::Deny], &ports);
    let (policy, key) = (ObjectKey::new("", "policy"), ObjectKey::new("a", "web"));
    assert!(planner.has_unresolved_port(&policy));
    let pod = Pod {
        key: key.clone(),
        labels: Labels::default(),
        network: "default".into(),
        addresses: [[10, 0, 0, 1].into()].into(),
        attached_at: 0,
        ports: [NamedPort {
            name: "http".into(),
            protocol: Protocol::Tcp,
            number: 80,
        }]
        .into(),
    };
    planner.set_pod(&key, Some(Arc::new(pod)));
    planner.plan();
    assert!(!planner.has_unresolved_port(&policy));
}
