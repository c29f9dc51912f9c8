//! Each user of the host's firewall sees the rules of iptables-legacy and iptables-nft.
#![allow(clippy::unwrap_used, reason = "a test")]

use std::process::Command;

use host::firewall::{Firewall, Flow, Manager, chain_for_forwarded};
use model::Prefix;
use model::egress::DEVICE_PREFIX;
use netns_tests::{absent, in_namespace, run};

/// The command, a subnet of its family, and the name of its filter table in messages.
const VARIANTS: [(&str, &str, &str); 3] = [
    ("iptables-legacy", "10.128.0.0/16", "iptables-legacy filter"),
    (
        "ip6tables-legacy",
        "fd00:10::/48",
        "ip6tables-legacy filter",
    ),
    ("iptables-nft", "10.128.0.0/16", "ip filter"),
];

fn for_each_variant<F>(test: fn(&'static str, Prefix, &'static str) -> F)
where
    F: Future<Output = ()> + 'static,
{
    for (command, subnet, table) in VARIANTS {
        if !absent(&["ip", "nft", command]) {
            in_namespace(move || test(command, subnet.parse().unwrap(), table));
        }
    }
}

fn iptables(command: &str, arguments: &str) {
    run(Command::new(command)
        .arg("--wait")
        .args(arguments.split(' ')));
}

async fn drop_policies(subnet: Prefix, devices: Option<&str>) -> Vec<(String, Vec<Prefix>)> {
    let firewall = Firewall::read_forward().await.unwrap();
    firewall.drop_policies(&[subnet], devices)
}

#[test]
fn adopt_mode_sees_a_drop_policy_until_both_directions_are_accepted() {
    for_each_variant(|command, subnet, table| async move {
        iptables(command, "-P FORWARD DROP");
        for direction in ["-s", "-d"] {
            let expected = [(format!("{table} FORWARD"), vec![subnet])];
            assert_eq!(drop_policies(subnet, None).await, expected);
            iptables(
                command,
                &format!("-A FORWARD {direction} {subnet} -m comment --comment pods -j ACCEPT"),
            );
        }
        assert_eq!(drop_policies(subnet, None).await, []);
    });
}

#[test]
fn egress_sees_a_drop_policy_until_its_devices_are_accepted() {
    for_each_variant(|command, subnet, _| async move {
        iptables(command, "-P FORWARD DROP");
        assert_eq!(drop_policies(subnet, Some(DEVICE_PREFIX)).await.len(), 1);
        iptables(
            command,
            &format!("-A FORWARD -i {DEVICE_PREFIX}+ -j ACCEPT"),
        );
        assert_eq!(drop_policies(subnet, Some(DEVICE_PREFIX)).await, []);
    });
}

#[test]
fn egress_sees_a_rule_that_drops_the_subnet() {
    for_each_variant(|command, subnet, table| async move {
        let rule = async || {
            let firewall = Firewall::read_forward().await.unwrap();
            firewall.drop_rule(subnet, "pods0", Some("eth0"))
        };
        iptables(command, "-A FORWARD -i docker0 -j DROP");
        assert_eq!(rule().await, None);
        iptables(command, &format!("-A FORWARD -s {subnet} -j REJECT"));
        let found = rule().await.unwrap();
        assert!(found.starts_with(&format!("{table} FORWARD ")), "{found}");
    });
}

#[test]
fn the_host_checks_see_a_drop_policy_and_override_it() {
    for_each_variant(|command, subnet, _| async move {
        let flow = Flow::new(subnet.family(), (&[subnet], &[]), (&[], &[]));
        iptables(command, "-P FORWARD DROP");
        let firewall = Firewall::read().await.unwrap();
        assert_eq!(
            firewall.dropping(&flow),
            [Manager::Iptables(command)].into()
        );
        let matches = |_| vec![format!("-s {subnet}")];
        assert_eq!(firewall.accept_forwarded(matches).await, Ok(true));
        let firewall = Firewall::read().await.unwrap();
        assert!(firewall.dropping(&flow).is_empty() && firewall.unreadable().is_empty());
    });
}

#[test]
fn the_fast_path_sees_a_rule_that_does_more_than_accept() {
    for_each_variant(|command, subnet, _| async move {
        iptables(command, &format!("-A FORWARD -s {subnet} -j ACCEPT"));
        assert_eq!(chain_for_forwarded().await.unwrap(), None);
        iptables(command, "-t mangle -A POSTROUTING -j MARK --set-mark 1");
        let chain = chain_for_forwarded().await.unwrap().unwrap();
        assert!(
            chain.contains("POSTROUTING") && chain.contains("mangle"),
            "{chain}"
        );
    });
}

#[test]
fn a_name_that_nft_cannot_parse_is_read_by_every_user() {
    if absent(&["ip", "nft"]) {
        return;
    }
    in_namespace(|| async {
        let (table, subnet) = ("site rules", "10.128.0.0/16".parse().unwrap());
        let request = serde_json::json!({"nftables": [
            {"table": {"family": "ip", "name": table}},
            {"chain": {"family": "ip", "table": table, "name": "FORWARD", "type": "filter", "hook": "forward", "prio": 0, "policy": "drop"}},
        ]});
        run(Command::new("nft").args(["--json", &request.to_string()]));
        let chain = "ip site rules FORWARD".to_owned();
        assert_eq!(
            drop_policies(subnet, None).await,
            [(chain.clone(), vec![subnet])]
        );
        assert_eq!(chain_for_forwarded().await.unwrap(), Some(chain));
        let flow = Flow::new(subnet.family(), (&[subnet], &[]), (&[], &[]));
        let manager = Manager::NftJson(["ip", table, "FORWARD"].map(str::to_owned));
        assert_eq!(
            Firewall::read().await.unwrap().dropping(&flow),
            [manager].into()
        );
    });
}

#[test]
#[expect(deprecated, reason = "it tests the adapters")]
fn the_released_functions_give_the_results_of_their_successors() {
    for_each_variant(|command, subnet, _| async move {
        iptables(command, "-P FORWARD DROP");
        iptables(command, "-A FORWARD -j DROP");
        let policies = host::nft::dropping_forwarded(&[subnet]).await.unwrap();
        assert_eq!(policies, drop_policies(subnet, None).await);
        let rules = host::nft::forward_rules::ForwardRules::read()
            .await
            .unwrap();
        assert!(rules.dropping(subnet, "pods0", None).is_some());
    });
}

#[test]
fn an_unreadable_legacy_table_does_not_count_as_empty() {
    if absent(&["ip", "nft", "iptables-legacy"]) {
        return;
    }
    in_namespace(|| async {
        iptables("iptables-legacy", "-A FORWARD -j ACCEPT");
        // This affects only the test's thread and the commands that it starts.
        for set in [caps::CapSet::Inheritable, caps::CapSet::Bounding] {
            caps::drop(None, set, caps::Capability::CAP_NET_RAW).unwrap();
        }
        assert!(chain_for_forwarded().await.unwrap().is_some());
        assert_eq!(Firewall::read().await.unwrap().unreadable().len(), 1);
        let firewall = Firewall::read_forward().await.unwrap();
        assert!(firewall.knows_policies().is_err());
    });
}
