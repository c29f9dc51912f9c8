//! The check for third-party chains that drop forwarded traffic, against the real `nft`.
//! In: chains with policy drop. Out: the subnets that they do not accept. Not here: iptables matches, which nft cannot create.
#![allow(clippy::unwrap_used, reason = "a test")]

use std::process::Command;

use host::firewall::Firewall;
use model::Prefix;
use netns_tests::{absent, in_namespace, run};

/// Whether a chain with policy drop and these rules is reported for the subnet. `NET` stands for the subnet.
async fn is_reported(family: &str, subnet: &str, rules: &str) -> bool {
    let rules = rules.replace("NET", subnet);
    let chain =
        format!("chain pass {{ type filter hook forward priority 0; policy drop; {rules} }}");
    run(Command::new("nft").arg(format!("table {family} other {{ {chain}; }}")));
    let subnet: Prefix = subnet.parse().unwrap();
    let firewall = Firewall::read_forward().await.unwrap();
    firewall.knows_policies().unwrap();
    let found = firewall.drop_policies(&[subnet], None);
    run(Command::new("nft").args(["delete", "table", family, "other"]));
    let expected = [(format!("{family} other pass"), vec![subnet])];
    assert!(found.is_empty() || found == expected, "{found:?}");
    !found.is_empty()
}

#[test]
fn only_unconditional_accepts_in_both_directions_override_a_drop_policy() {
    if absent(&["ip", "nft"]) {
        return;
    }
    in_namespace(|| async {
        let (v4, v6) = ("10.128.0.0/16", "fd00:10::/48");
        for (family, subnet, rules) in [
            (
                "ip",
                v4,
                "ip saddr NET counter accept; ip daddr NET accept;",
            ),
            (
                "inet",
                v4,
                "ip saddr NET accept comment \"pods\"; ip daddr NET accept;",
            ),
            ("inet", v6, "ip6 saddr NET accept; ip6 daddr NET accept;"),
            ("ip", v6, ""),
        ] {
            assert!(!is_reported(family, subnet, rules).await, "{rules}");
        }
        for outbound in [
            "",
            "ip saddr NET drop;",
            "ip saddr != NET accept;",
            "ip saddr 10.128.0.0/17 accept;",
            "ip saddr NET tcp dport 22 accept;",
            "ip saddr NET ct state established,related accept;",
        ] {
            let rules = format!("{outbound} ip daddr NET accept;");
            assert!(is_reported("ip", v4, &rules).await, "{rules}");
        }
    });
}
