//! The check `workload`: real pods use a Service and obey a NetworkPolicy, without encapsulation.
//!
//! In: a lab with kubelets. Out: whether a Deployment with one pod on each of three nodes answers through its Service's DNS
//! name, passes full-size packets and obeys a NetworkPolicy, while the underlay carries no Geneve.
//! It uses only kubectl and tcpdump. The objects stay in the namespace `demo`, except for the policy.

mod objects;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use anyhow::Result;
use serde_json::json;

use self::objects::{CLIENT, NAMESPACE, PORT, Placed, STRANGER};
use super::capture::GENEVE;
use super::{Capture, Failure, Layer, Verdict, World, lonely};
use crate::apiserver::{kubectl, set_objects};
use crate::kubelets::apply;
use crate::node::link::BRIDGE;
use crate::run::{slower, until};
use crate::state::Lab;

/// How long pods may take to start, and cluster DNS to answer.
const START_LIMIT: Duration = Duration::from_secs(120);
/// How long a policy may take to apply.
const POLICY_LIMIT: Duration = Duration::from_secs(30);
/// With this many requests, the chance that one of three endpoints gets none is below 10^-10.
const REQUESTS: usize = 60;
/// Prints a URL. The option `-T` crashes the wget of Debian 12's busybox.
const FETCH: &str = "timeout 2 wget -q -O -";
/// What a request prints if it gets no answer.
const NO_ANSWER: &str = "no-answer";

/// A step's result: an error if the lab cannot look, and a failure if it sees something wrong.
type Step<T = ()> = Result<std::result::Result<T, Failure>>;

/// Runs the check.
pub(super) fn serves(world: &mut World<'_>) -> Result<Verdict> {
    let lab = &*world.lab;
    if let Some(failure) = lonely(lab) {
        return Ok(Err(failure));
    }
    let replicas = lab.nodes.len().min(3);
    apply(lab, &objects::workload(replicas))?;
    set_objects(lab, &[objects::policy()], false)?;
    let (client, servers) = match started(lab, replicas)? {
        Ok(pods) => pods,
        Err(failure) => return Ok(Err(failure.caused_by("pods"))),
    };
    let filter = format!("udp port {GENEVE}");
    let capture = Capture::start(&lab.namespace("underlay"), BRIDGE, &[], &filter)?;
    let traffic = traffic(lab, &client, &servers);
    let geneve = capture.stop()?;
    if let Err(failure) = traffic? {
        return Ok(Err(failure));
    }
    if let Some(packet) = geneve.lines().find(|line| !line.is_empty()) {
        let failure = Failure::new(Layer::Packets, "no Geneve on the underlay", packet);
        return Ok(Err(failure.caused_by("geneve")));
    }
    let nodes: BTreeSet<&str> = servers.iter().map(|pod| pod.node.as_str()).collect();
    let mtu = lab.outward.mtu();
    world.details.insert("nodes".to_owned(), json!(nodes));
    world.details.insert("packet_bytes".to_owned(), json!(mtu));
    Ok(Ok(format!(
        "{NAMESPACE}/web on {} nodes, {REQUESTS} requests, {mtu}-byte packets",
        nodes.len()
    )))
}

fn traffic(lab: &Lab, client: &Placed, servers: &[Placed]) -> Step {
    if let Err(failure) = balanced(lab, servers) {
        return Ok(Err(failure.caused_by("service")));
    }
    if let Err(failure) = full_size(lab, client, servers)? {
        return Ok(Err(failure.caused_by("packet-size")));
    }
    Ok(obeys_policy(lab, servers)?.map_err(|failure| failure.caused_by("network-policy")))
}

/// Waits for all pods, and returns the client and the servers.
fn started(lab: &Lab, replicas: usize) -> Step<(Placed, Vec<Placed>)> {
    let ready = until(START_LIMIT * slower(), Duration::from_millis(500), || {
        let pods = objects::ready(lab).ok()?;
        let named = |name: &str| pods.iter().find(|pod| pod.name == name).cloned();
        let servers = pods.iter().filter(|pod| pod.name.starts_with("web-"));
        let servers: Vec<Placed> = servers.cloned().collect();
        let nodes: BTreeSet<&str> = servers.iter().map(|pod| pod.node.as_str()).collect();
        named(STRANGER).filter(|_| nodes.len() == replicas)?;
        Some((named(CLIENT)?, servers))
    });
    if let Some(pods) = ready {
        return Ok(Ok(pods));
    }
    let show = |what: &str| kubectl(lab).args(["-n", NAMESPACE]).words(what).run();
    let seen = show("get pods -o wide")? + &show("events --types Warning")?;
    let expected = format!("two ready clients, and a ready server on each of {replicas} nodes");
    Ok(Err(Failure::new(Layer::Object, expected, seen)))
}

/// Runs a shell script in a pod and returns its output.
fn exec(lab: &Lab, pod: &str, script: &str) -> Result<String> {
    let command = kubectl(lab).args(["exec", "-n", NAMESPACE, pod, "--", "sh", "-c", script]);
    command.run()
}

/// Repeats a script until it prints the wanted set of lines.
fn prints(
    lab: &Lab,
    (pod, script): (&str, &str),
    wanted: &BTreeSet<&str>,
    limit: Duration,
) -> std::result::Result<(), String> {
    let mut seen = String::new();
    let done = until(limit * slower(), Duration::from_millis(500), || {
        let output = exec(lab, pod, script).unwrap_or_else(|error| format!("{error:#}"));
        let lines: BTreeSet<&str> = output.lines().collect();
        seen = format!("{pod} got {lines:?}");
        (lines == *wanted).then_some(())
    });
    done.ok_or(seen)
}

fn names(servers: &[Placed]) -> BTreeSet<&str> {
    servers.iter().map(|pod| pod.name.as_str()).collect()
}

/// Every request to the Service's name is answered, and every server answers some.
fn balanced(lab: &Lab, servers: &[Placed]) -> std::result::Result<(), Failure> {
    let script =
        format!("for i in $(seq {REQUESTS}); do {FETCH} http://web/hostname 2>&1 || break; done");
    prints(lab, (CLIENT, &script), &names(servers), START_LIMIT).map_err(|seen| {
        let expected = format!("{REQUESTS} answers from http://web, some from each server");
        Failure::new(Layer::Packets, expected, seen)
    })
}

/// A ping of the MTU's size reaches each server on another node, and crosses the underlay in one frame.
fn full_size(lab: &Lab, client: &Placed, servers: &[Placed]) -> Step {
    let mtu = lab.outward.mtu();
    let remote = servers.iter().filter(|pod| pod.node != client.node);
    for address in remote.flat_map(|pod| &pod.addresses) {
        let headers = match address {
            IpAddr::V4(_) => 28,
            IpAddr::V6(_) => 48,
        };
        let filter = format!("dst host {address} and len = {}", mtu + 14);
        let capture = Capture::start(&lab.namespace("underlay"), BRIDGE, &[], &filter)?;
        let ping = format!("ping -c 1 -W 5 -s {} {address}", mtu - headers);
        let answer = exec(lab, CLIENT, &ping);
        let frames = capture.stop()?;
        let seen = match answer {
            Err(error) => format!("{error:#}"),
            Ok(_) if frames.trim().is_empty() => "an answer, but no frame of that size".to_owned(),
            Ok(_) => continue,
        };
        let expected = format!("a {mtu}-byte packet reaches {address} unfragmented");
        return Ok(Err(Failure::new(Layer::Packets, expected, seen)));
    }
    Ok(Ok(()))
}

/// The policy admits the client and shuts out the stranger, which reaches the servers before and after.
fn obeys_policy(lab: &Lab, servers: &[Placed]) -> Step {
    let addresses = servers.iter().flat_map(|pod| &pod.addresses);
    let targets = addresses.map(|address| std::net::SocketAddr::new(*address, PORT).to_string());
    let targets: Vec<String> = targets.chain(["web".to_owned()]).collect();
    let script = format!(
        "for target in '{}'; do {{ {FETCH} http://$target/hostname || echo {NO_ANSWER}; }} & done; wait",
        targets.join("' '")
    );
    let (all, none) = (names(servers), BTreeSet::from([NO_ANSWER]));
    let expect = |pod: &str, wanted: &BTreeSet<&str>, expected: &str| {
        prints(lab, (pod, &script), wanted, POLICY_LIMIT)
            .map_err(|seen| Failure::new(Layer::Packets, expected, seen))
    };
    if let Err(failure) = expect(STRANGER, &all, "all servers answer without a policy") {
        return Ok(Err(failure));
    }
    apply(lab, &[objects::policy()])?;
    let enforced = expect(
        STRANGER,
        &none,
        "no server answers a pod that the policy omits",
    )
    .and_then(|()| {
        expect(
            CLIENT,
            &all,
            "all servers answer a pod that the policy allows",
        )
    });
    set_objects(lab, &[objects::policy()], false)?;
    Ok(enforced.and_then(|()| {
        expect(
            STRANGER,
            &all,
            "all servers answer after the policy is deleted",
        )
    }))
}
