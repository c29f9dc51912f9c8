//! A Layer 2 network whose subnet also has external hosts. The ACLs and the decisions for `why` must agree.

use std::sync::Arc;

use model::address::ClusterSubnet;
use model::pod_addresses::PodAddresses;
use model::{Family, NetworkName, ObjectKey, Prefix};
use plan_policy::{
    Action, AdminPolicy, AdminRule, Connection, Direction, Labels, Peers, Planner, Pod, PodPeer,
    Protocol, Rule, Scope, Selector, SwitchPort, Tier,
};

use crate::acls::Compiled;
use crate::cluster::{Packet, PortSpec};

const PORT: PortSpec = PortSpec {
    id: [1; 16],
    network: "plant",
};

fn all_pods() -> PodPeer {
    PodPeer {
        scope: Scope::Matching(Selector::default()),
        selector: Selector::default(),
    }
}

/// The pod `a/p`, and a policy that denies `peers` in both directions.
fn planner(tier: Tier, peers: Option<Peers>) -> Planner {
    let deny = AdminRule {
        action: Action::Deny,
        traffic: Rule {
            peers,
            ports: Vec::new(),
        },
        nodes: Vec::new(),
    };
    let policy = AdminPolicy {
        tier,
        priority: 0,
        ingress: Vec::from_iter((tier != Tier::Firewall).then(|| deny.clone())),
        egress: vec![deny],
        subject: all_pods(),
        problems: Vec::new(),
    };
    let port = SwitchPort {
        name: "a_p".to_owned(),
        network: PORT.network.into(),
        families: [Family::V4].into(),
    };
    let range = ClusterSubnet {
        cidr: "10.171.0.0/24".parse().unwrap(),
        host_len: 24,
    };
    let excluded: [Prefix; 2] = ["10.171.0.128/25", "10.171.0.0/29"].map(|p| p.parse().unwrap());
    let pods = PodAddresses::new(vec![range], &excluded);
    let key = ObjectKey::new("a", "p");
    let pod = Pod {
        key: key.clone(),
        labels: Labels::default(),
        network: PORT.network.into(),
        addresses: [].into(),
        attached_at: 0,
        ports: [].into(),
    };
    let mut planner = Planner::default();
    planner.set_namespace("a", Some(Labels::default()));
    planner.set_pod(&key, Some(Arc::new(pod)));
    planner.set_has_tiers(true);
    planner.set_pod_addresses([(PORT.network.into(), pods)].into());
    planner.set_port(&key, PORT.id, Some(port));
    planner.set_admin_policy(&ObjectKey::new("", "policy"), Some(Arc::new(policy)));
    planner.plan();
    planner
}

/// Whether the ACLs pass a connection with the address at `offset`.
fn passes(planner: &Planner, direction: Direction, offset: u8, has_tiers: bool) -> bool {
    let (pod, network) = (ObjectKey::new("a", "p"), NetworkName::from(PORT.network));
    let packet = Packet {
        pod: &pod,
        port: &PORT,
        direction,
        peer: [10, 171, 0, offset].into(),
        destination: Some((Protocol::Tcp, 443)),
    };
    let connection = Connection {
        pod: &pod,
        network: &network,
        direction,
        peer: Prefix::host(packet.peer),
        protocol: Protocol::Tcp,
        port: 443,
    };
    let is_allowed = Compiled::of(planner).allows(&packet, has_tiers);
    let is_denied = planner.decide_admin(&connection).is_some()
        || planner.denies_free_address(&connection).is_some();
    assert_ne!(is_allowed, is_denied, "{connection:?}");
    is_allowed
}

#[test]
fn a_firewall_filters_the_external_hosts_in_the_subnet() {
    let mut planner = planner(Tier::Firewall, None);
    for (offset, expected) in [(1, true), (5, false), (8, true), (127, true), (200, false)] {
        for has_tiers in [true, false] {
            planner.set_has_tiers(has_tiers);
            planner.plan();
            let seen = passes(&planner, Direction::Egress, offset, has_tiers);
            assert_eq!(seen, expected, "address {offset}, tiers: {has_tiers}");
        }
    }
    planner.set_has_tiers(true);
    planner.plan();
    assert!(!passes(&planner, Direction::Egress, 2, true));
}

#[test]
fn a_deny_for_pods_drops_unknown_pods_but_no_external_host() {
    let peers = Peers {
        pods: vec![all_pods()],
        ..Peers::default()
    };
    let planner = planner(Tier::Admin, Some(peers));
    for offset in 0..=u8::MAX {
        let seen = passes(&planner, Direction::Ingress, offset, true);
        assert_eq!(seen, !(8..128).contains(&offset), "address {offset}");
    }
}

/// A policy whose ingress rules select all pods (`true`) or one namespace.
fn admin(tier: Tier, rules: &[(Action, bool)]) -> Arc<AdminPolicy> {
    let rule = |&(action, is_all): &(Action, bool)| {
        let mut peer = all_pods();
        if !is_all {
            peer.scope = Scope::Named("other".into());
        }
        AdminRule {
            action,
            traffic: Rule {
                peers: Some(Peers {
                    pods: vec![peer],
                    ..Peers::default()
                }),
                ports: Vec::new(),
            },
            nodes: Vec::new(),
        }
    };
    Arc::new(AdminPolicy {
        tier,
        priority: 0,
        ingress: rules.iter().map(rule).collect(),
        egress: Vec::new(),
        subject: all_pods(),
        problems: Vec::new(),
    })
}

#[test]
fn an_unknown_pod_meets_a_deny_only_after_the_rules_that_certainly_allow_it() {
    let actions = [Action::Accept, Action::Deny, Action::Pass];
    let [accept, deny, pass] = actions.map(|action| (action, true));
    let [accept_some, deny_some, pass_some] = actions.map(|action| (action, false));
    // The admin rules, the baseline rules, whether a NetworkPolicy admits everyone, and the result.
    for (first, last, is_open, expected) in [
        (vec![accept, deny_some], vec![deny], false, true),
        (vec![deny_some, accept], vec![], true, false),
        (vec![accept_some, deny], vec![], true, false),
        (vec![pass, deny], vec![], false, true),
        (vec![pass, deny], vec![deny_some], false, false),
        (vec![pass_some, deny], vec![], true, false),
        (vec![pass_some, accept], vec![deny], false, false),
        (vec![], vec![deny], true, true),
        (vec![], vec![deny], false, false),
        (vec![], vec![accept, deny], false, true),
    ] {
        let mut planner = planner(Tier::Admin, None);
        for (name, tier, rules) in [
            ("policy", Tier::Admin, &first),
            ("last", Tier::Baseline, &last),
        ] {
            planner.set_admin_policy(&ObjectKey::new("", name), Some(admin(tier, rules)));
        }
        let open = plan_policy::Policy {
            selector: Selector::default(),
            ingress: Some(vec![Rule {
                peers: None,
                ports: Vec::new(),
            }]),
            egress: None,
            problem: None,
        };
        planner.set_policy(
            &ObjectKey::new("a", "open"),
            is_open.then(|| Arc::new(open)),
        );
        planner.plan();
        let seen = passes(&planner, Direction::Ingress, 20, true);
        assert_eq!(seen, expected, "{first:?} {last:?} {is_open}");
    }
}
