//! Converts the output of iptables-save to the JSON form of nft. An unknown option becomes a condition that may match.

use std::collections::BTreeMap;

use model::Family;
use serde_json::{Value, json};

use crate::nft::command::protocol;

pub(super) fn listing(saved: &str, family: Family) -> Value {
    let ip = protocol(family);
    let (mut objects, mut numbers) = (Vec::new(), BTreeMap::new());
    for line in saved.lines() {
        match words(&line.replace("\\\\", "").replace("\\\"", "")).as_slice() {
            [name @ (":INPUT" | ":FORWARD"), policy, ..] => {
                let name = name.trim_start_matches(':');
                let (hook, policy) = (name.to_lowercase(), policy.to_lowercase());
                objects.push(json!({"chain": {"name": name, "hook": hook, "policy": policy}}));
            }
            ["-A", chain, options @ ..] => {
                let number = numbers.entry((*chain).to_owned()).or_insert(0);
                *number += 1;
                objects.push(json!({"rule": {"chain": chain, "number": number, "expr": statements(options, ip)}}));
            }
            _ => {}
        }
    }
    json!({"nftables": objects})
}

/// Quoted text is only a comment or a log prefix, so it becomes an empty word.
fn words(line: &str) -> Vec<&str> {
    let unquoted = line.split('"').step_by(2);
    unquoted
        .flat_map(|part| part.split_whitespace().chain([""]))
        .collect()
}

fn statements(mut options: &[&str], ip: &str) -> Vec<Value> {
    let (mut all, mut operator) = (Vec::new(), "==");
    while let [option, value, rest @ ..] = options {
        let operator_now =
            std::mem::replace(&mut operator, if *option == "!" { "!=" } else { "==" });
        match (*option, condition(option, value, ip)) {
            ("-j" | "-g", _) => {
                all.push(verdict(option, value));
                break;
            }
            ("-m" | "--comment", _) => options = rest,
            (_, Some((left, right))) => {
                all.push(json!({"match": {"op": operator_now, "left": left, "right": right}}));
                options = rest;
            }
            (_, None) => {
                all.extend((*option != "!").then(|| json!({"match": null})));
                options = options.get(1..).unwrap_or_default();
            }
        }
    }
    all
}

fn verdict(option: &str, target: &str) -> Value {
    match (option, target) {
        (_, "ACCEPT") => json!({"accept": null}),
        (_, "NFQUEUE") => json!({"queue": null}),
        (_, "DROP" | "REJECT") => json!({"drop": null}),
        (_, "RETURN") => json!({"return": null}),
        ("-g", _) => json!({"goto": {"target": target}}),
        // A target such as LOG acts like an empty chain.
        _ => json!({"jump": {"target": target}}),
    }
}

fn condition(option: &str, value: &str, ip: &str) -> Option<(Value, Value)> {
    let meta = |key| json!({"meta": {"key": key}});
    let payload = |protocol, field| json!({"payload": {"protocol": protocol, "field": field}});
    let range = || {
        let (address, length) = value.split_once('/')?;
        Some(json!({"prefix": {"addr": address, "len": length.parse::<u8>().ok()?}}))
    };
    let ports = |text: &str| {
        let (first, last) = text.split_once(':').unwrap_or((text, text));
        json!({"range": [first.parse::<u16>().ok(), last.parse::<u16>().ok()]})
    };
    Some(match option {
        "-s" => (payload(ip, "saddr"), range()?),
        "-d" => (payload(ip, "daddr"), range()?),
        "-i" => (meta("iifname"), value.replace('+', "*").into()),
        "-o" => (meta("oifname"), value.replace('+', "*").into()),
        "-p" => (
            meta("l4proto"),
            value.parse::<u8>().map_or(value.into(), Value::from),
        ),
        "--dport" | "--dports" => (
            payload("th", "dport"),
            value.split(',').map(ports).collect(),
        ),
        "--ctstate" | "--state" => (
            json!({"ct": {"key": "state"}}),
            value.to_lowercase().split(',').collect(),
        ),
        _ => return None,
    })
}
