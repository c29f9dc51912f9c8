//! Tests rules in the form that nft 1.1.3 lists.

use serde_json::{Value, json};

use model::Family;

use super::*;
use crate::firewall::iptables::Saved;

const SUBNET: &str = "10.128.0.0/16";

fn firewall(table: Table) -> Firewall {
    Firewall {
        tables: vec![table],
        ..Firewall::default()
    }
}

/// The table `inet t`, whose base chain is `f`.
fn nftables(policy: &str, listing: Value) -> Firewall {
    let base = json!({"name": "f", "hook": "forward", "policy": policy});
    firewall(Table::new(("inet", "t"), vec![base], listing))
}

fn legacy(text: &str) -> Firewall {
    let saved = Saved {
        command: "iptables-legacy",
        family: Family::V4,
        text: text.replace("; ", "\n").replace("NET", SUBNET),
        error: text.is_empty().then(|| "denied".to_owned()),
    };
    firewall(Table::of_iptables("filter", saved))
}

fn has_drop_policy(firewall: &Firewall) -> Result<bool, NftError> {
    firewall.knows_policies()?;
    let found = firewall.drop_policies(&[SUBNET.parse().unwrap()], Some("eg"));
    Ok(!found.is_empty())
}

fn statement(word: &str) -> Value {
    let is =
        |left: Value, right: Value| json!({"match": {"op": "==", "left": left, "right": right}});
    match word.split_once('=').unwrap_or((word, "")) {
        (key @ ("iifname" | "oifname"), name) => is(json!({"meta": {"key": key}}), json!(name)),
        ("state", state) => is(json!({"ct": {"key": "state"}}), json!([state, "related"])),
        (field @ ("saddr" | "daddr"), bits) => is(
            json!({"payload": {"protocol": "ip", "field": field}}),
            json!({"prefix": {"addr": "10.128.0.0", "len": bits.parse::<u8>().unwrap()}}),
        ),
        ("xt", name) => json!({"xt": {"name": name}}),
        ("reject", kind) => json!({"reject": {"type": kind}}),
        (kind, target) => json!({kind: {"target": target}}),
    }
}

#[test]
fn only_a_rule_that_drops_everything_is_named() {
    // Each rule starts with its chain. The base chain is f.
    for (rules, expected) in [
        ("f counter log drop", Some("f handle 0")),
        ("f iifname=eg* xt=REJECT", Some("f handle 0")),
        ("f oifname=eth0 drop", Some("f handle 0")),
        ("f daddr=14 drop", Some("f handle 0")),
        ("f state=established accept; f drop", Some("f handle 1")),
        ("f jump=c; c saddr=16 drop", Some("c handle 1")),
        ("f jump=c; c return; f drop", Some("f handle 2")),
        ("f goto=c; f drop", None),
        ("f saddr=24 drop", None),
        ("f iifname=docker0 drop", None),
        ("f iifname=@set accept; f drop", None),
        ("f state=invalid drop", None),
        ("f limit drop", None),
        ("f reject=icmpv6", None),
        ("f xt=conntrack accept; f drop", None),
        ("f saddr=16 accept; f daddr=16 accept; f drop", None),
    ] {
        let mut all = Vec::new();
        for (handle, rule) in rules.split("; ").enumerate() {
            let (chain, words) = rule.split_once(' ').unwrap();
            let statements = Vec::from_iter(words.split(' ').map(statement));
            all.push(json!({"rule": {"chain": chain, "handle": handle, "expr": statements}}));
        }
        let firewall = nftables("accept", json!({"nftables": all}));
        let found = firewall.drop_rule(SUBNET.parse().unwrap(), "eg1", Some("eth0"));
        assert_eq!(
            found,
            expected.map(|rule| format!("inet t {rule}")),
            "{rules}"
        );
    }
}

#[test]
fn an_iptables_match_other_than_a_comment_makes_an_accept_conditional() {
    let xt = |name: &str| json!({"xt": {"type": "match", "name": name}});
    for (more, is_reported) in [
        (vec![], false),
        (vec![xt("comment")], false),
        (vec![xt("conntrack")], true),
        (vec![xt("comment"), xt("set")], true),
        // Some versions of nft do not name the extension.
        (vec![json!({"xt": null})], true),
    ] {
        let rules = ["saddr=16", "daddr=16"].map(|subnet| {
            let end = ["counter", "accept"].map(statement);
            let statements = [&[statement(subnet)], &more[..], &end].concat();
            json!({"rule": {"chain": "f", "expr": statements}})
        });
        let firewall = nftables("drop", json!({"nftables": rules}));
        assert_eq!(has_drop_policy(&firewall).unwrap(), is_reported, "{more:?}");
    }
}

#[test]
fn a_legacy_drop_policy_needs_accepts_for_the_subnet_or_the_devices() {
    for (outbound, is_reported) in [
        ("-s NET -j ACCEPT", false),
        ("-s NET -m comment --comment \"all pods\" -j ACCEPT", false),
        ("-i eg+ -j ACCEPT", false),
        ("-i docker+ -j ACCEPT", true),
        ("! -s NET -j ACCEPT", true),
        ("-s NET -m conntrack --ctstate ESTABLISHED -j ACCEPT", true),
        ("-s NET -m set --match-set pods src -j ACCEPT", true),
        ("-s NET -j NFQUEUE --queue-num 1", true),
    ] {
        let text =
            format!(":FORWARD DROP [0:0]; -A FORWARD -d NET -j ACCEPT; -A FORWARD {outbound}");
        assert_eq!(
            has_drop_policy(&legacy(&text)).unwrap(),
            is_reported,
            "{outbound}"
        );
    }
}

#[test]
fn a_rule_for_one_protocol_does_not_drop_everything() {
    for (rules, number) in [
        ("-p tcp -j DROP", None),
        ("-p udp -j ACCEPT; -A FORWARD -j DROP", None),
        ("-p icmp -j ACCEPT; -A FORWARD -j DROP", Some(2)),
    ] {
        let firewall = legacy(&format!(
            ":FORWARD ACCEPT [0:0]; -A INPUT -j DROP; -A FORWARD {rules}"
        ));
        assert_eq!(
            firewall.drop_rule(SUBNET.parse().unwrap(), "eg1", None),
            number.map(|number| format!("iptables-legacy filter FORWARD rule {number}"))
        );
    }
}

#[test]
fn an_unreadable_table_is_an_error_if_its_policy_may_be_drop() {
    assert!(has_drop_policy(&nftables("drop", Value::Null)).is_err());
    assert!(!has_drop_policy(&nftables("accept", Value::Null)).unwrap());
    assert!(has_drop_policy(&legacy("")).is_err());
    assert_eq!(legacy("").unreadable().len(), 1);
}

#[test]
fn an_unreadable_table_hides_no_other_drop_policy() {
    let mut both = legacy("");
    both.tables
        .extend(nftables("drop", json!({"nftables": []})).tables);
    let subnet = SUBNET.parse().unwrap();
    assert_eq!(
        both.drop_policies(&[subnet], None),
        [("inet t f".to_owned(), vec![subnet])]
    );
    assert!(both.knows_policies().is_err());
}
