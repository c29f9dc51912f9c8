//! Third-party nftables chains whose policy drops forwarded pod traffic.
//! In: pod subnets. Out: the chains, each with the subnets that it does not accept.
//! Invariant: a rule counts as an accept only if all its statements are known to be unconditional. Rules are read as JSON,
//! because the text listing of nft 1.0.6 omits an iptables match if its extension is not installed.
//! Not here: drop rules, jumps, iptables-legacy.

use model::Prefix;
use model::address::Family;
use serde_json::{Value, json};

use super::walk::{is_neutral, objects, request, text};
use super::{NftError, protocol, run};

/// Returns the base chains at the forward hook with policy drop, as `family table chain`. Each comes with those of `subnets`
/// that it does not accept unconditionally in both directions.
///
/// # Errors
/// If nft cannot be run, fails, or prints invalid JSON.
pub async fn dropping_forwarded(
    subnets: &[Prefix],
) -> Result<Vec<(String, Vec<Prefix>)>, NftError> {
    let chains = parse(
        &run(&["--json", "list", "chains"], None).await?,
        "the list of chains",
    )?;
    let mut found = Vec::new();
    for [family, table, name] in forward_drops(&chains) {
        let chain = format!("{family} {table} {name}");
        let object = json!({"chain": {"family": family, "table": table, "name": name}});
        let Some(listing) = request(&object).await? else {
            continue;
        };
        let listing = parse(&listing, &format!("chain {chain}"))?;
        let lacking = subnets.iter().filter(|subnet| {
            let of_family = match (family, subnet.family()) {
                ("ip", family) => family == Family::V4,
                ("ip6", family) => family == Family::V6,
                _ => true,
            };
            of_family && !accepts(&listing, subnet)
        });
        let lacking: Vec<Prefix> = lacking.copied().collect();
        if !lacking.is_empty() {
            found.push((chain, lacking));
        }
    }
    Ok(found)
}

fn parse(listing: &str, subject: &str) -> Result<Value, NftError> {
    serde_json::from_str(listing)
        .map_err(|error| NftError::Failed(format!("invalid JSON for {subject}: {error}")))
}

/// The family, table and name of each base chain at the forward hook whose policy is drop.
fn forward_drops(chains: &Value) -> Vec<[&str; 3]> {
    objects(chains, "chain")
        .filter(|chain| (text(chain, "hook"), text(chain, "policy")) == ("forward", "drop"))
        .map(|chain| ["family", "table", "name"].map(|key| text(chain, key)))
        .collect()
}

/// Whether a chain has, for each direction, a rule that matches exactly this subnet and accepts.
fn accepts(listing: &Value, subnet: &Prefix) -> bool {
    let objects = listing.get("nftables").and_then(Value::as_array);
    let rules = objects.into_iter().flatten();
    let rules = rules.filter_map(|object| object.pointer("/rule/expr")?.as_array());
    ["saddr", "daddr"].iter().all(|field| {
        rules
            .clone()
            .any(|statements| is_accept(statements, field, subnet))
    })
}

fn is_accept(statements: &[Value], field: &str, subnet: &Prefix) -> bool {
    let effective: Vec<&Value> = statements.iter().filter(|s| !is_neutral(s)).collect();
    let [condition, verdict] = effective.as_slice() else {
        return false;
    };
    let payload = json!({"payload": {"protocol": protocol(subnet.family()), "field": field}});
    verdict.get("accept").is_some()
        && condition.pointer("/match/op") == Some(&json!("=="))
        && condition.pointer("/match/left") == Some(&payload)
        && matched_prefix(condition) == Some(*subnet)
}

fn matched_prefix(condition: &Value) -> Option<Prefix> {
    let prefix = condition.pointer("/match/right/prefix")?;
    let (address, length) = (prefix.get("addr")?.as_str()?, prefix.get("len")?.as_u64()?);
    format!("{address}/{length}").parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A chain with one rule for each direction, as nft 1.0.6 lists the rules of iptables-nft 1.8.9.
    fn is_accepted(more: &[Value]) -> bool {
        let rule = |field| {
            let left = json!({"payload": {"protocol": "ip", "field": field}});
            let right = json!({"prefix": {"addr": "10.128.0.0", "len": 16}});
            let subnet = json!({"match": {"op": "==", "left": left, "right": right}});
            let end = [
                json!({"counter": {"packets": 0, "bytes": 0}}),
                json!({"accept": null}),
            ];
            let statements = [&[subnet][..], more, &end[..]].concat();
            json!({"rule": {"chain": "FORWARD", "expr": statements}})
        };
        let listing = json!({"nftables": [{"metainfo": {}}, rule("saddr"), rule("daddr")]});
        accepts(&listing, &"10.128.0.0/16".parse().unwrap())
    }

    #[test]
    fn an_iptables_match_other_than_a_comment_makes_an_accept_conditional() {
        let xt = |name: &str| json!({"xt": {"type": "match", "name": name}});
        assert!(is_accepted(&[]));
        assert!(is_accepted(&[xt("comment")]));
        assert!(!is_accepted(&[xt("conntrack")]));
        assert!(!is_accepted(&[xt("comment"), xt("set")]));
        // Some versions of nft do not name the extension.
        assert!(!is_accepted(&[json!({"xt": null})]));
    }

    #[test]
    fn only_forward_chains_with_policy_drop_are_found() {
        let chain = |name, hook, policy| json!({"chain": {"family": "ip", "table": "site rules", "name": name, "hook": hook, "policy": policy}});
        let listing = json!({"nftables": [
            chain("INPUT", "input", "drop"),
            chain("FORWARD", "forward", "drop"),
            chain("guard", "forward", "accept"),
        ]});
        assert_eq!(forward_drops(&listing), [["ip", "site rules", "FORWARD"]]);
    }
}
