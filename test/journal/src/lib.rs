//! Every state that a node's Northbound database has ever been in, transaction by transaction, and whether one of them has pods of a
//! network without an overlay translated on the way to each other.
//!
//! In: its file, which has each transaction (ovsdb(5), ovsdb(7): RFC 7047 notation, with differences of sets and maps where a record
//! says `_is_diff`). Out: for each transaction after which a SNAT row of a router would translate a packet between two pods: which row,
//! which packet, and who made the transaction. Source: ovn-nb(5), table NAT. Invariant: nothing here comes from the product, neither
//! names of rows nor which are wanted.
//! Not here: what changes meanwhile, the host's packet filter (the tests of `netns`).

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    reason = "what serves tests fails by panicking"
)]

use std::net::IpAddr;
use std::path::Path;

use serde_json::{Map, Value};

mod rows;
pub mod writers;

use rows::{Row, Rows, items, records};

/// A replayed file.
#[derive(Debug)]
pub struct Journal {
    rows: Rows,
    /// How many transactions there were.
    pub transactions: usize,
    /// How many of them touched translation.
    pub of_nat: usize,
    /// What was found wrong, one for each transaction after which it was.
    pub wrong: Vec<String>,
}

impl Journal {
    /// Reads the whole file; judged is what packets between `pods`, all of one network, meet after each transaction.
    ///
    /// Panics where it cannot be read, or begins with a snapshot.
    #[must_use]
    pub fn of_file(file: &Path, pods: &[IpAddr]) -> Self {
        Self::replayed(&std::fs::read_to_string(file).unwrap(), pods)
    }

    /// The same of what the file holds.
    ///
    /// Panics where that is no such database, or begins with a snapshot.
    #[must_use]
    pub fn replayed(text: &str, pods: &[IpAddr]) -> Self {
        let (schema, records) = records(text);
        let mut journal = Self::of(schema);
        for record in records {
            journal.apply(&record, pods);
        }
        journal
    }

    fn of(schema: Value) -> Self {
        Self {
            rows: Rows::of(schema),
            transactions: 0,
            of_nat: 0,
            wrong: Vec::new(),
        }
    }

    fn apply(&mut self, record: &Map<String, Value>, pods: &[IpAddr]) {
        self.rows.apply(record);
        self.transactions += 1;
        let touches = |tables: &[&str]| tables.iter().any(|table| record.contains_key(*table));
        self.of_nat += usize::from(touches(&["NAT", "Address_Set"]));
        if !touches(&["NAT", "Address_Set", "Logical_Router"]) {
            return;
        }
        if let Some(found) = self.translates(pods) {
            let comment = record.get("_comment").and_then(Value::as_str);
            let who = comment.unwrap_or("without a comment").replace('\n', " ");
            self.wrong.push(format!("{found}, after: {who}"));
        }
    }

    /// The first packet between two pods that the rows translate.
    fn translates(&self, pods: &[IpAddr]) -> Option<String> {
        let routers = self.rows.tables.get("Logical_Router")?;
        let nats = self.rows.tables.get("NAT")?;
        for router in routers.values() {
            let name = router.get("name").and_then(Value::as_str).unwrap_or("?");
            for nat in items(router.get("nat")) {
                let nat = nats.get(&nat).expect("a row that the router refers to");
                let kind = nat.get("type").and_then(Value::as_str).unwrap();
                if kind == "dnat" {
                    continue;
                }
                assert!(
                    ["snat", "dnat_and_snat"].contains(&kind),
                    "a row of type {kind}"
                );
                let logical = nat.get("logical_ip").and_then(Value::as_str).unwrap();
                let met =
                    pairs(pods).find(|(from, to)| holds(logical, *from) && self.is_met(nat, *to));
                if let Some((from, to)) = met {
                    return Some(format!("{name} translates {logical}: {from} -> {to}"));
                }
            }
        }
        None
    }

    /// Whether a row translates what is sent to an address.
    fn is_met(&self, nat: &Row, to: IpAddr) -> bool {
        let sets = self.rows.tables.get("Address_Set");
        let set_holds = |row: &Row| {
            let mut all = items(row.get("addresses")).into_iter();
            all.any(|address| holds(&address, to))
        };
        let referred = |column: &str| {
            let uuid = items(nat.get(column)).into_iter().next()?;
            let row = sets
                .and_then(|sets| sets.get(&uuid))
                .expect("a set that a row refers to");
            Some(set_holds(row))
        };
        let matched = nat.get("match").and_then(Value::as_str).unwrap_or_default();
        // `ip4.dst == $set`; any other match counts as met.
        let set_of = |matched: &str| {
            let set = ["ip4.dst == $", "ip6.dst == $"].iter();
            let name = set.copied().find_map(|head| matched.strip_prefix(head))?;
            let is_name = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
            is_name.then(|| name.to_owned())
        };
        let by_match = set_of(matched).map(|name| {
            let named = |row: &&Row| row.get("name").and_then(Value::as_str) == Some(&name);
            sets.and_then(|sets| sets.values().find(named))
                .is_some_and(set_holds)
        });
        referred("exempted_ext_ips") != Some(true)
            && referred("allowed_ext_ips") != Some(false)
            && by_match != Some(false)
    }
}

/// A subnet as rows and rules write it: `10.128.0.0/24`, or an address alone.
fn holds(prefix: &str, ip: IpAddr) -> bool {
    if let Ok(alone) = prefix.parse::<IpAddr>() {
        return alone == ip;
    }
    let network: ipnet::IpNet = prefix.parse().expect("a subnet or an address");
    network.contains(&ip)
}

/// Pairs of addresses of one family.
fn pairs(pods: &[IpAddr]) -> impl Iterator<Item = (IpAddr, IpAddr)> + '_ {
    let from = pods.iter().copied();
    from.flat_map(move |from| {
        let to = pods.iter().copied();
        let to = to.filter(move |to| *to != from && to.is_ipv4() == from.is_ipv4());
        to.map(move |to| (from, to))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_moment_without_the_exemption_is_found_and_one_with_it_is_not() {
        let uuid = |item: &str| json!(["uuid", item]);
        let set = |max: &str| json!({"type": {"key": "string", "min": 0, "max": max}});
        let one = || json!({"type": {"key": "string", "min": 0}});
        let schema = json!({"tables": {
            "Logical_Router": {"columns": {"name": {"type": "string"}, "nat": set("unlimited")}},
            "NAT": {"columns": {"type": {"type": "string"}, "logical_ip": {"type": "string"},
                "match": {"type": "string"}, "exempted_ext_ips": one(), "allowed_ext_ips": one()}},
            "Address_Set": {"columns": {"name": {"type": "string"}, "addresses": set("unlimited")}},
        }});
        let pods = ["10.128.0.5", "10.128.1.5"].map(|ip| ip.parse().unwrap());
        let mut journal = Journal::of(schema);
        let mut apply = |record: Value| {
            journal.apply(record.as_object().unwrap(), &pods);
            std::mem::take(&mut journal.wrong)
        };
        let whole = json!({
            "Logical_Router": {"r": {"name": "GR_n1", "nat": uuid("n")}},
            "NAT": {"n": {"type": "snat", "logical_ip": "10.128.0.0/24", "exempted_ext_ips": uuid("s")}},
            "Address_Set": {"s": {"name": "a", "addresses": ["set", ["10.128.0.0/16", "172.30.0.1"]]}},
            "_is_diff": true,
        });
        assert!(apply(whole).is_empty());
        let diff = |table: &str, row: &str, columns: Value| json!({table: {row: columns}, "_is_diff": true, "_comment": "by hand"});
        // A difference of a set: what is there goes, what is not comes.
        let toggle = || diff("Address_Set", "s", json!({"addresses": "10.128.0.0/16"}));
        assert_eq!(
            apply(toggle()),
            ["GR_n1 translates 10.128.0.0/24: 10.128.0.5 -> 10.128.1.5, after: by hand"]
        );
        assert!(apply(toggle()).is_empty());
        let nat = |columns: Value| diff("NAT", "n", columns);
        assert_eq!(
            apply(nat(json!({"exempted_ext_ips": ["set", []]}))).len(),
            1
        );
        // Only what is allowed is translated.
        let mut allowed = nat(json!({"allowed_ext_ips": uuid("t")}));
        allowed["Address_Set"] = json!({"t": {"name": "b", "addresses": "172.30.0.2"}});
        assert!(apply(allowed).is_empty());
        let add = diff(
            "Address_Set",
            "t",
            json!({"addresses": ["set", ["10.128.1.5"]]}),
        );
        assert_eq!(apply(add).len(), 1);
        // By a match, which names the set of what is translated; any other is met.
        let by_match = |text: &str| nat(json!({"allowed_ext_ips": ["set", []], "match": text}));
        assert!(apply(by_match("ip4.dst == $c")).is_empty());
        let add = json!({"Address_Set": {"u": {"name": "c", "addresses": "10.128.1.5"}}, "_is_diff": true});
        assert_eq!(apply(add).len(), 1);
        assert!(apply(by_match("ip4.dst == $d")).is_empty());
        assert_eq!(apply(by_match("ip4.dst == $d || ip4")).len(), 1);
        assert!(apply(json!({"Logical_Router": {"r": null}, "_comment": "gone"})).is_empty());
    }

    #[test]
    fn a_subnet_holds_its_addresses() {
        let ip = |text: &str| text.parse().unwrap();
        assert!(holds("10.128.0.0/16", ip("10.128.1.5")));
        assert!(!holds("10.128.0.0/24", ip("10.128.1.5")));
        assert!(!holds("10.128.0.0/16", ip("fd00::1")));
        assert!(holds("fd00::1", ip("fd00::1")) && !holds("fd00::1", ip("fd00::2")));
    }
}
