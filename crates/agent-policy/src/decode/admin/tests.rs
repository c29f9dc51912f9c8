//! Tests of the decoder for administrator policies.

use serde_json::{Value, json};

use super::*;

fn decoded(kind: Kind, spec: &Value) -> AdminPolicy {
    let object = json!({"metadata": {"name": "default", "namespace": "shop"}, "spec": spec});
    decode(kind, &serde_json::from_value(object).unwrap())
}

fn spec(rules: &[Value]) -> Value {
    json!({"tier": "Admin", "priority": 1000, "subject": {"namespaces": {}}, "egress": rules})
}

#[test]
fn both_api_versions_decode_to_the_same_policy() {
    let to = json!([{"pods": {"podSelector": {}}}, {"nodes": {}}, {"networks": ["fd00::/8"]}]);
    let new = json!({"action": "Accept", "to": to, "protocols": [
        {"tcp": {"destinationPort": {"number": 80}}},
        {"udp": {"destinationPort": {"range": {"start": 1, "end": 9}}}},
        {"destinationNamedPort": "web"}]});
    let old = json!({"action": "Allow", "name": "old", "to": to, "ports": [
        {"portNumber": {"port": 80}},
        {"portRange": {"protocol": "UDP", "start": 1, "end": 9}},
        {"namedPort": "web"}]});
    let policy = decoded(Kind::Cluster, &spec(&[new]));
    assert_eq!(policy.problems, [""; 0]);
    assert_eq!(policy.egress[0].traffic.ports.len(), 5);
    assert_eq!(policy, decoded(Kind::Admin, &spec(&[old])));
}

#[test]
fn an_invalid_rule_fails_closed_and_leaves_the_others_unchanged() {
    let valid = json!({"action": "Accept", "to": [{"namespaces": {}}]});
    #[rustfmt::skip]
    let cases = [
        ("to", json!([{"domainNames": ["a.*"]}]), "to[0].domainNames"),
        ("to", json!([{"nodes": {}}, {}]), "to[1]: {} is not exactly one of namespaces, pods"),
        ("to", json!([]), "to: [] is not a list with at least one item"),
        ("to", json!([{"networks": ["10.0.0.0/33"]}]), r#"to[0].networks[0]: "10.0.0.0/33" is not a CIDR"#),
        ("to", json!([{"namespaces": {"matchLabels": {"a": "b,c"}}}]), r#"to[0].namespaces: "b,c" is not a label"#),
        ("protocols", json!([{"icmp": {}}]), "protocols[0].icmp: {} is not supported"),
        ("protocols", json!([{"tcp": {"destinationPort": {"number": 0}}}]), "protocols[0].tcp.destinationPort.number: 0 is not between 1 and 65535"),
        ("schedule", json!(1), "schedule: 1 is not supported"),
    ];
    for (field, value, problem) in cases {
        for action in ["Accept", "Deny", "Pass"] {
            let mut rule = valid.clone();
            (rule["action"], rule[field]) = (action.into(), value.clone());
            let policy = decoded(Kind::Cluster, &spec(&[rule, valid.clone()]));
            let expected = format!("spec.egress[0].{problem}");
            assert!(policy.problems[0].starts_with(&expected), "{policy:?}");
            let (rule, allows) = (&policy.egress[0], action == "Accept");
            assert_eq!(rule.action == Action::Deny, !allows);
            assert_eq!(rule.traffic.peers, allows.then(Peers::default));
            assert_ne!(policy.egress[1], closed(Action::Accept));
        }
    }
}

#[test]
fn a_policy_with_an_invalid_subject_or_position_allows_nothing() {
    let rules = ["Accept", "Pass"].map(|action| json!({"action": action, "to": [{"nodes": {}}]}));
    for field in ["subject", "tier", "priority"] {
        let mut spec = spec(&rules);
        spec[field] = json!(-1);
        let policy = decoded(Kind::Cluster, &spec);
        assert!(policy.problems[0].starts_with(&format!("spec.{field}: -1 is not")));
        assert_eq!(policy.egress[0], closed(Action::Accept));
        assert_eq!(policy.egress[1].action, Action::Deny);
    }
}

#[test]
fn an_unknown_field_in_the_subject_does_not_widen_an_accept_rule() {
    let mut spec = spec(&[json!({"action": "Accept", "to": [{"nodes": {}}]})]);
    spec["subject"] = json!({"pods": {"podSelector": {}, "serviceAccount": "web"}});
    assert_eq!(
        decoded(Kind::Cluster, &spec).egress,
        [closed(Action::Accept)]
    );
}

#[test]
fn a_firewall_denies_everything_after_its_size_limit() {
    for (actions, limit) in [
        (["Allow", "Allow"], MAX_RULES),
        (["Deny", "Allow"], MAX_RUNS),
    ] {
        let rule =
            |n: usize| json!({"type": actions[n % 2], "to": {"cidrSelector": "192.0.2.0/24"}});
        let rules = Vec::from_iter((0..limit + 5).map(rule));
        let policy = decoded(Kind::Firewall, &json!({"egress": rules}));
        assert_eq!(policy.egress[limit..], [closed(Action::Deny)]);
        assert!(policy.problems[0].contains(&format!("the limit is {limit}")));
    }
}

#[test]
fn a_typo_in_the_subject_does_not_select_every_namespace() {
    let with = |selector: Value| {
        decoded(
            Kind::Admin,
            &json!({"priority": 1, "subject": {"namespaces": selector}}),
        )
    };
    let typo = with(
        json!({"matchLabels": {"team": "tenant-*"}, "matchExpressions": [{"key": "a", "operator": "in"}]}),
    );
    assert_eq!(typo.problems.len(), 1);
    assert_eq!(
        typo.subject,
        with(json!({"matchLabels": {"team": "/"}})).subject
    );
    assert_ne!(typo.subject, with(json!({})).subject);
}
