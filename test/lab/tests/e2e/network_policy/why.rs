//! Compares the answers of `noverlay why --port` with packets, under random policies.
#![expect(
    clippy::indexing_slicing,
    reason = "a test stops at the first surprise"
)]

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use super::generator::{NAMESPACES, PORTS, Random};
use super::site::{Case, SERVICE_PORT, Site, add_pod, apply_all, connect};
use crate::harness::{Standing, able, built, call, command, seed, wait};
use crate::test_node::TestNode;

const CHANGE: Duration = Duration::from_secs(60);
const CASES_PER_ROUND: usize = 65;
/// Rounds continue until this many answers are compared, and both verdicts have their share.
const CASES: usize = 500;
const SHARE: usize = 150;
const MAX_ROUNDS: u16 = 30;
/// The other cases of a round read a bundle, which takes less time.
const LIVE_EVERY: usize = 10;

/// Without policies, every connection must work. This also resolves the neighbors.
fn await_connectivity(site: &Site) {
    let mut cases = Vec::new();
    for from in site.pods.iter().chain(&site.hosts) {
        let pods = site.pods.iter().map(|pod| (pod, PORTS[0]));
        let services = site.services[1..].iter().map(|s| (s, SERVICE_PORT));
        for (to, port) in pods.chain(services) {
            cases.extend((0..from.addresses.len()).map(|family| Case {
                from,
                to,
                family,
                protocol: "tcp",
                port,
            }));
        }
    }
    let is_connected = wait(CHANGE, || {
        let results = connect(&cases);
        cases.retain(|case| !results[case]);
        cases.is_empty()
    });
    assert!(is_connected, "{cases:?}");
}

/// Replaces all policies, and returns them when both nodes have installed their flows.
fn set_policies(lab: &Standing, site: &Site, random: &mut Random, round: u16) -> Value {
    let policy = |namespace: &str, n: usize, spec: Value| {
        let metadata = json!({"namespace": namespace, "name": format!("policy-{n}")});
        json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": metadata, "spec": spec})
    };
    let addresses = Vec::from_iter(site.pods.iter().flat_map(|pod| pod.addresses.clone()));
    let mut policies =
        Vec::from_iter((0..6).map(|n| policy(NAMESPACES[n % 2], n, random.policy(&addresses))));
    // A watch keeps the order of changes, so a node that has the last policy has all of them.
    let marker = 20_000 + round;
    policies.push(policy(
        "marker",
        0,
        json!({"ingress": [{"ports": [{"port": marker}]}]}),
    ));
    apply_all(lab, &policies);
    for node in [0, 1].map(|n| TestNode::of(lab, n)) {
        let acls = || node.nbctl(&["--columns=match", "list", "ACL"]);
        assert!(wait(CHANGE, || acls().contains(&format!("== {marker}"))));
        node.nbctl(&["--wait=hv", "sync"]);
    }
    policies.into()
}

fn draw_cases<'a>(site: &'a Site, random: &mut Random) -> Vec<Case<'a>> {
    let mut cases = BTreeSet::new();
    while cases.len() < CASES_PER_ROUND {
        let from = match random.below(12) {
            0 => random.pick(&site.hosts),
            _ => random.pick(&site.pods),
        };
        let (to, port) = match random.below(4) {
            0 => (random.pick(&site.services), SERVICE_PORT),
            _ => (random.pick(&site.pods), *random.pick(&PORTS)),
        };
        let (family, protocol) = (
            random.below(from.addresses.len()),
            *random.pick(&["tcp", "udp"]),
        );
        // A pod's packets to its own address never reach the switch.
        cases.extend((from != to).then_some(Case {
            from,
            to,
            family,
            protocol,
            port,
        }));
    }
    Vec::from_iter(cases)
}

/// The exit code and the answer. One end is given by its address, which selects the family.
fn ask(
    lab: &Standing,
    case: &Case<'_>,
    bundle: Option<&str>,
    random: &mut Random,
) -> (Option<i32>, Value) {
    let mut noverlay = bundle.map_or_else(
        || command(&["noverlay"]),
        |_| Command::new(built().join("noverlay")),
    );
    let ends = match random.below(2) {
        0 => [
            case.from.name.clone(),
            case.to.addresses[case.family].to_string(),
        ],
        _ => [
            case.from.addresses[case.family].to_string(),
            case.to.name.clone(),
        ],
    };
    let output = noverlay
        .arg("why")
        .args(ends)
        .args([
            "--port",
            &case.port.to_string(),
            "--protocol",
            case.protocol,
        ])
        .args(bundle.map(|path| format!("--from={path}")))
        .args(["-o", "json", "--config"])
        .arg(lab.config("underlay", "cm-a"))
        .output()
        .unwrap();
    assert!(!output.stdout.is_empty(), "{case:?}: {output:?}");
    (
        output.status.code(),
        serde_json::from_slice(&output.stdout).unwrap(),
    )
}

#[test]
fn why_agrees_with_the_packets_under_random_policies() {
    if !able() {
        return;
    }
    let random = &mut Random(seed());
    let mode = *random.pick(&["shared", "local"]);
    let lab = Standing::up(&[
        "--pod-network",
        "--nodes",
        "2",
        "--families",
        "dual",
        "--gateway-mode",
        mode,
    ]);
    let site = Site::new(&lab, random);
    for n in 0..2 {
        add_pod(&format!("{} m{n} -n marker", lab.node(n)));
    }
    await_connectivity(&site);
    assert!(call(&["noverlay", "status", "--wait", "--timeout", "1m"]).good);
    let bundle = lab.dir("underlay").join("why.tar.gz").display().to_string();
    let (mut allowed, mut denied, mut by_rule, mut round) = (0, 0, 0, 0);
    while allowed + denied < CASES || allowed.min(denied) < SHARE || by_rule < SHARE / 2 {
        round += 1;
        assert!(round <= MAX_ROUNDS, "one verdict is too rare");
        let policies = set_policies(&lab, &site, random, round);
        assert!(call(&["noverlay", "bundle", "-o", &bundle]).good);
        let mut mismatches = Vec::new();
        for (index, (case, passes)) in connect(&draw_cases(&site, random)).into_iter().enumerate() {
            let (code, answer) = ask(
                &lab,
                &case,
                (index % LIVE_EVERY != 0).then_some(&bundle),
                random,
            );
            let (connection, is_host) = (&answer["connection"], site.hosts.contains(case.from));
            match (connection["verdict"].as_str().unwrap(), passes) {
                // No probe verifies a host's route to a Service.
                ("Allowed", true) if code == Some(0) || is_host => allowed += 1,
                ("Denied", false) if code == Some(1) => denied += 1,
                // The command does not know whether an ipBlock contains a host's address after SNAT.
                ("Unknown", _) if is_host => continue,
                _ => mismatches.push(format!(
                    "{case:?} passes: {passes}\n{}\n{connection}",
                    answer["message"]
                )),
            }
            let checks = connection["flows"][0]["checks"].as_array().unwrap();
            by_rule +=
                usize::from(passes && checks.iter().any(|check| check["policies"].is_array()));
        }
        assert!(
            mismatches.is_empty(),
            "{}\n{policies}",
            mismatches.join("\n")
        );
        println!("round {round}: {allowed} allowed ({by_rule} by a rule), {denied} denied");
    }
}
