//! Finds another program's chain that must see forwarded packets.
//!
//! Invariant: a chain is harmless only if it is known to do nothing but accept, or untrack the host's own packets.
//! NAT chains see only a connection's first packet.

use std::collections::BTreeSet;
use std::net::IpAddr;

use serde_json::Value;

use super::json::{objects, text};
use super::{Firewall, table_of, words};
use crate::nft::command::NftError;

const HOOKS: [&str; 3] = ["prerouting", "forward", "postrouting"];
/// The kubelet's chain, which only protects the loopback addresses.
const KUBELET: &str = "KUBE-FIREWALL";

/// Whether an nftables table with this name belongs to the pod network.
#[must_use]
pub fn is_own_table(name: &str) -> bool {
    const SUFFIXES: [&str; 14] = [
        "",
        "-boot",
        "-dns",
        "-egress",
        "-encryption",
        "-encryption-owned",
        "-evpn",
        "-fast-path",
        "-handshakes",
        "-host-clients",
        "-host-ports",
        "-mesh",
        "-services",
        "-uplink",
    ];
    name == "ovn-kubernetes"
        || name
            .strip_prefix("noverlay")
            .is_some_and(|rest| SUFFIXES.contains(&rest))
}

/// Names a chain that may drop, change, log or count forwarded packets, or any filter chain that is not one of iptables.
///
/// The owner of such a chain may save the whole ruleset, which would not load with tables that are bound to devices.
///
/// # Errors
/// If nft cannot list the chains.
pub async fn chain_for_forwarded() -> Result<Option<String>, NftError> {
    chain_at(Firewall::without_tables().await?, &HOOKS).await
}

/// Names a chain of the host's own firewall: one that filters forwarded packets, the host's own traffic or a device's.
///
/// # Errors
/// If nft cannot list the chains.
pub async fn own_firewall() -> Result<Option<String>, NftError> {
    let firewall = Firewall::without_tables().await?;
    let on_device = objects(&firewall.chains, "chain").find(|chain| {
        let (family, table) = table_of(chain);
        family == "netdev" && chain.get("hook").is_some() && !is_own_table(table)
    });
    if let Some(chain) = on_device {
        return Ok(Some(words(chain).join(" ")));
    }
    let hooks = [HOOKS.as_slice(), &["input", "output"]].concat();
    chain_at(firewall, &hooks).await
}

async fn chain_at(mut firewall: Firewall, hooks: &[&str]) -> Result<Option<String>, NftError> {
    let is_filter = |chain: &Value| {
        let (family, table) = table_of(chain);
        ["ip", "ip6", "inet"].contains(&family)
            && chain.get("hook").is_some()
            && text(chain, "type") != "nat"
            && !is_own_table(table)
    };
    let custom = objects(&firewall.chains, "chain").find(|chain| {
        let is_iptables = text(chain, "name") == text(chain, "hook").to_uppercase();
        is_filter(chain) && (text(chain, "family") == "inet" || !is_iptables)
    });
    if let Some(chain) = custom {
        return Ok(Some(words(chain).join(" ")));
    }
    let is_transit = |chain: &Value| is_filter(chain) && hooks.contains(&text(chain, "hook"));
    firewall.add_nftables(is_transit).await;
    firewall.add_legacy(|table| table != "nat").await;
    if let Some(error) = firewall
        .tables
        .iter_mut()
        .find_map(|table| table.error.take())
    {
        return Err(NftError::Failed(error));
    }
    let own = firewall.tables.iter().filter(|table| table.saved.is_none());
    let harmful = own
        .flat_map(|table| {
            table
                .hooks
                .iter()
                .filter(|chain| is_transit(chain) && !only_accepts(&table.listing, chain))
        })
        .min_by_key(|chain| table_of(chain));
    let legacy = firewall.tables.iter().find_map(|table| {
        let chain = match table.saved.as_ref()?.text.as_str() {
            "" => "FORWARD",
            text => legacy_chain(text, hooks)?,
        };
        Some(format!("{chain} of iptables-legacy's table {}", table.name))
    });
    Ok(harmful.map(|chain| words(chain).join(" ")).or(legacy))
}

fn only_accepts(listing: &Value, base: &Value) -> bool {
    let (mut pending, mut seen) = (vec![text(base, "name")], BTreeSet::new());
    while let Some(name) = pending.pop() {
        for rule in objects(listing, "rule").filter(|rule| text(rule, "chain") == name) {
            let statements = rule.get("expr").and_then(Value::as_array);
            let Some((verdict, conditions)) = statements.and_then(|all| all.split_last()) else {
                return false;
            };
            let jump = verdict.get("jump").or(verdict.get("goto"));
            let passes = jump
                .or(verdict.get("accept"))
                .or(verdict.get("return"))
                .is_some();
            let is_harmless = passes || untracks_local(verdict, conditions);
            if !is_harmless || !conditions.iter().all(is_condition) {
                return false;
            }
            pending.extend(
                jump.map(|jump| text(jump, "target"))
                    .filter(|target| *target != KUBELET && seen.insert(*target)),
            );
        }
    }
    !listing.is_null() && text(base, "policy") == "accept"
}

/// Whether the host has this address. Node-local DNS caches turn connection tracking off for theirs.
fn is_local(text: &str) -> bool {
    let host = text.strip_suffix("/32").or(text.strip_suffix("/128"));
    let Ok(wanted) = host.unwrap_or(text).parse::<IpAddr>() else {
        return false;
    };
    let entries = nix::ifaddrs::getifaddrs().into_iter().flatten();
    entries.filter_map(|entry| entry.address).any(|own| {
        own.as_sockaddr_in().is_some_and(|v4| v4.ip() == wanted)
            || own.as_sockaddr_in6().is_some_and(|v6| v6.ip() == wanted)
    })
}

/// nft lists iptables' NOTRACK as the target CT, without its options.
fn untracks_local(verdict: &Value, conditions: &[Value]) -> bool {
    let target = verdict.get("xt").map(|xt| text(xt, "name"));
    let mut matches = conditions
        .iter()
        .filter_map(|statement| statement.get("match"));
    (verdict.get("notrack").is_some() || matches!(target, Some("CT" | "NOTRACK")))
        && matches.any(|test| {
            let field = test.pointer("/left/payload");
            field.is_some_and(|field| text(field, "field") == "daddr")
                && text(test, "op") == "=="
                && is_local(text(test, "right"))
        })
}

/// iptables gives every rule a counter.
fn is_condition(statement: &Value) -> bool {
    statement
        .get("match")
        .or(statement.get("counter"))
        .is_some()
        || statement
            .get("xt")
            .is_some_and(|xt| text(xt, "type") == "match")
}

fn legacy_chain<'a>(saved: &'a str, hooks: &[&str]) -> Option<&'a str> {
    saved.lines().find_map(|line| {
        let (chain, rest) = line
            .strip_prefix("-A ")
            .or(line.strip_prefix(':'))?
            .split_once(' ')?;
        let target = rest.rsplit_once("-j ").map(|(_, target)| target);
        let accepts = rest.starts_with("ACCEPT ") || matches!(target, Some("ACCEPT" | KUBELET));
        let untracks = rest.ends_with("-j NOTRACK") || rest.ends_with("-j CT --notrack");
        let destination = rest
            .strip_prefix("-d ")
            .and_then(|rest| rest.split(' ').next());
        let accepts = accepts || untracks && destination.is_some_and(is_local);
        (!accepts && hooks.contains(&chain.to_lowercase().as_str())).then_some(chain)
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn anything_but_an_accept_behind_a_jump_needs_the_packets() {
        let base = json!({"name": "base", "policy": "accept"});
        let listing = |statements: Value| {
            json!({"nftables": [
                {"rule": {"chain": "base", "expr": [{"jump": {"target": "next"}}]}},
                {"rule": {"chain": "next", "expr": statements}},
                {"rule": {"chain": "input", "expr": [{"drop": null}]}},
            ]})
        };
        let accepting = listing(json!([{"match": {}}, {"counter": {}}, {"accept": null}]));
        assert!(only_accepts(&accepting, &base));
        assert!(!only_accepts(
            &accepting,
            &json!({"name": "base", "policy": "drop"})
        ));
        assert!(!only_accepts(&Value::Null, &base));
        for statements in [
            json!([{"match": {}}, {"drop": null}]),
            json!([{"counter": {}}]),
            json!([{"log": null}, {"accept": null}]),
            json!([{"xt": null}, {"accept": null}]),
            json!([{"xt": {"type": "target", "name": "TCPMSS"}}]),
        ] {
            assert!(
                !only_accepts(&listing(statements.clone()), &base),
                "{statements}"
            );
        }
    }

    #[test]
    fn only_the_hosts_own_addresses_may_be_untracked() {
        let base = json!({"name": "base", "policy": "accept"});
        for (op, address, target, is_harmless) in [
            ("==", "127.0.0.1", "CT", true),
            ("!=", "127.0.0.1", "CT", false),
            ("==", "198.51.100.7", "CT", false),
            ("==", "127.0.0.1", "TPROXY", false),
        ] {
            let left = json!({"payload": {"protocol": "ip", "field": "daddr"}});
            let statements = json!([
                {"match": {"op": op, "left": left, "right": address}},
                {"xt": {"type": "target", "name": target}},
            ]);
            let listing = json!({"nftables": [{"rule": {"chain": "base", "expr": statements}}]});
            assert_eq!(only_accepts(&listing, &base), is_harmless, "{listing}");
            let negation = if op == "==" { "" } else { "! " };
            let target = target.replace("CT", "NOTRACK");
            let saved = format!(
                "-A PREROUTING {negation}-d {address}/32 -p udp -m udp --dport 53 -j {target}"
            );
            assert_eq!(
                legacy_chain(&saved, &HOOKS).is_none(),
                is_harmless,
                "{saved}"
            );
        }
    }

    #[test]
    fn legacy_policies_and_rules_count_only_at_the_forwarding_hooks() {
        let open = ":INPUT DROP [0:0]\n:FORWARD ACCEPT [0:0]\n-A FORWARD -i eth0 -j ACCEPT\n";
        assert_eq!(legacy_chain(open, &HOOKS), None);
        assert_eq!(legacy_chain(open, &["input"]), Some("INPUT"));
        assert_eq!(
            legacy_chain("-A INPUT -j KUBE-FIREWALL\n", &["input"]),
            None
        );
        assert_eq!(
            legacy_chain(":FORWARD DROP [0:0]\n", &HOOKS),
            Some("FORWARD")
        );
        assert_eq!(
            legacy_chain("-A PREROUTING -j OWN\n", &HOOKS),
            Some("PREROUTING")
        );
    }
}
