//! Defaults of a NetworkPolicy, and policies that cannot be translated.

use serde_json::{Value, json};

use super::*;

fn policy(spec: &Value) -> Policy {
    let object = json!({"metadata": {"namespace": "shop", "name": "p"}, "spec": spec});
    decode(&serde_json::from_value(object).unwrap())
}

fn rule_counts(spec: &Value) -> (Option<usize>, Option<usize>) {
    let policy = policy(spec);
    (
        policy.ingress.map(|r| r.len()),
        policy.egress.map(|r| r.len()),
    )
}

#[test]
fn policy_types_default_to_ingress_and_to_egress_if_it_has_rules() {
    assert_eq!(rule_counts(&json!({})), (Some(0), None));
    assert_eq!(rule_counts(&json!({"egress": []})), (Some(0), None));
    assert_eq!(rule_counts(&json!({"egress": [{}]})), (Some(0), Some(1)));
}

#[test]
fn rules_of_an_unlisted_type_are_ignored() {
    let spec = json!({"policyTypes": ["Egress"], "ingress": [{"from": [{}]}]});
    assert_eq!(rule_counts(&spec), (None, Some(0)));
    assert_eq!(policy(&spec).problem, None);
}

#[test]
fn empty_lists_allow_everything_but_a_fully_excepted_block_allows_nothing() {
    let block = json!({"cidr": "10.0.0.7/24", "except": ["10.0.0.0/25", "10.0.0.128/25"]});
    let spec = json!({"ingress": [{"from": [], "ports": []}, {"from": [{"ipBlock": block}]}]});
    let peers: Vec<_> = policy(&spec)
        .ingress
        .unwrap()
        .into_iter()
        .map(|rule| rule.peers)
        .collect();
    assert_eq!(peers, [None, Some(Peers::default())]);
}

#[test]
fn an_invalid_rule_removes_all_rules_and_names_its_field() {
    let block = |cidr: &str| json!({"from": [{"ipBlock": {"cidr": cidr}}]});
    let port = |port: Value| json!({"ports": [port]});
    let near = json!({"matchExpressions": [{"key": "a", "operator": "Near"}]});
    let hosts: Vec<String> = (0..700).map(|n| format!("{n:x}::1/128")).collect();
    let large = json!({"from": [{"ipBlock": {"cidr": "::/0", "except": hosts}}]});
    for (rule, expected) in [
        (
            block("010.0.0.0/8"),
            "from[0].ipBlock.cidr: \"010.0.0.0/8\"",
        ),
        (block("::ffff:10.0.0.0/104"), "from[0].ipBlock.cidr"),
        (block("10.0.0.0/33"), "from[0].ipBlock.cidr"),
        (large, "from[0].ipBlock: the policy's blocks expand"),
        (json!({"from": [{}]}), "from[0].podSelector: is required"),
        (
            json!({"from": [{"namespaceSelector": near}]}),
            "from[0].namespaceSelector: matchExpressions",
        ),
        (
            port(json!({"protocol": "ICMP"})),
            "ports[0].protocol: \"ICMP\"",
        ),
        (port(json!({"port": 65536})), "ports[0].port: 65536"),
        (
            port(json!({"port": 90, "endPort": 80})),
            "ports[0].endPort: 80 is not between 90",
        ),
        (
            port(json!({"port": "http", "endPort": 80})),
            "ports[0].endPort: 80 requires",
        ),
    ] {
        let selector = json!({"matchLabels": {"app": "web"}});
        let spec = json!({"podSelector": selector, "ingress": [{}, rule]});
        let mut decoded = policy(&spec);
        let problem = decoded.problem.take().unwrap();
        assert!(
            problem.starts_with(&format!("spec.ingress[1].{expected}")),
            "{problem}"
        );
        assert_eq!(decoded, policy(&json!({"podSelector": selector})));
    }
}

#[test]
fn an_invalid_pod_selector_or_type_widens_the_isolation() {
    let selector = json!({"matchExpressions": [{"key": "a", "operator": "In"}]});
    let spec = json!({"podSelector": selector, "ingress": [{}]});
    assert_eq!(policy(&spec).selector, Selector::default());
    assert_eq!(rule_counts(&spec), (Some(0), None));
    let spec = json!({"policyTypes": ["Sideways"], "ingress": [{}]});
    assert_eq!(rule_counts(&spec), (Some(0), Some(0)));
}

#[test]
fn each_limit_is_exact_and_named() {
    type Rules = fn(usize) -> Value;
    let cases: [(usize, Rules); 4] = [
        (MAX_RULES, |n| json!(vec![json!({}); n])),
        (
            MAX_PORTS,
            |n| json!([{"ports": vec![json!({"port": 80}); n]}]),
        ),
        (
            MAX_SELECTOR_PEERS,
            |n| json!([{"from": vec![json!({"podSelector": {}}); n]}]),
        ),
        (MAX_SELECTOR_TERMS, |n| {
            let term = json!({"key": "a", "operator": "In", "values": vec!["b"; n]});
            json!([{"from": [{"podSelector": {"matchExpressions": [term]}}]}])
        }),
    ];
    for (limit, rules) in cases {
        assert_eq!(policy(&json!({"ingress": rules(limit)})).problem, None);
        let rejected = policy(&json!({"ingress": rules(limit + 1)}));
        assert_eq!(rejected.ingress, Some(Vec::new()));
        assert!(
            rejected
                .problem
                .unwrap()
                .ends_with(&format!("the limit is {limit}"))
        );
    }
    let product = json!({"from": vec![json!({"podSelector": {}}); 500], "ports": vec![json!({"port": "http"}); 500]});
    let problem = policy(&json!({"ingress": [product]})).problem.unwrap();
    assert!(problem.contains("250500 peers and ports"), "{problem}");
}
