//! Beside OVN-Kubernetes: what it costs when agents stand still for long, when FRR goes without a drain, and when a node is cut off.
//!
//! In: a three-node lab in adopt mode. Out: the result of each event. If routes are withdrawn, the outage may last until BFD
//! detects the fault. No connection may break, no flow may be SNATed, and Geneve must carry all pod traffic while FRR is down.

use std::time::Duration;

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;

use super::beside::{steered, still};
use super::outcome::DETECTED;
use super::stream::{serve, ways};
use super::traffic::Traffic;
use super::watched;
use crate::beside::{self, wait};
use crate::networks;
use crate::node::frr::{DAEMONS, boot};
use crate::node::link::{attach_port, detach_port};
use crate::process;
use crate::reach::{attached, unreached};
use crate::run::{each, now, tell};
use crate::state::{Lab, Node};

/// How long FRR is away: longer than the hold time.
const AWAY: Duration = Duration::from_secs(12);

/// `false` where an event cost more than it may.
pub(super) fn demonstrate(lab: &Lab, node: &Node, state_only: bool) -> Result<bool> {
    ensure!(
        lab.is_steered() && lab.nodes.len() > 2,
        "this scenario needs at least three nodes, started with --adopt or --ovn-kubernetes"
    );
    let mut members = networks::members(lab);
    let all = ways(&members);
    serve(&all)?;
    let traffic = Traffic {
        lab,
        ways: &all,
        state_only,
    };
    let mut good = traffic.hitless(
        "agents-frozen-long",
        "every node-agent frozen for 60 s (SIGSTOP)",
        || still(lab, 60),
    )?;
    for (name, signal) in [
        ("frr-terminated", Signal::SIGTERM),
        ("frr-killed", Signal::SIGKILL),
    ] {
        let text = format!(
            "all FRR daemons on {} stopped with {signal} and restarted",
            node.name
        );
        good &= traffic
            .measure(name, &text, DETECTED, || without_frr(lab, node, signal))?
            .report();
    }
    for network in &mut members {
        network.pods.retain(|(other, ..)| other != node);
    }
    let ways = &ways(&members);
    let text = format!(
        "{} silently disconnected and reconnected; traffic between the other nodes",
        node.name
    );
    Ok(Traffic { ways, ..traffic }.hitless("node-cut-off", &text, || cut_off(lab, node))? && good)
}

fn without_frr(lab: &Lab, node: &Node, signal: Signal) -> Result<()> {
    let records = DAEMONS.map(|daemon| process::record(lab, &node.name, daemon));
    let stopped = each(&DAEMONS, |daemon| {
        process::stop(lab, &node.name, daemon, signal)
    });
    stopped.into_iter().collect::<Result<()>>()?;
    std::thread::sleep(AWAY);
    let missing = unreached(lab, &attached(lab), now() + Duration::from_secs(3));
    for record in records {
        let record = record?;
        process::start(lab, record.start, record.restarts)?;
    }
    DAEMONS
        .iter()
        .try_for_each(|daemon| boot(lab, &node.name, daemon))?;
    ensure!(
        missing.is_empty(),
        "these pod pairs were unreachable while FRR was down: {missing:?}"
    );
    watched(lab)?;
    steered(lab)
}

fn cut_off(lab: &Lab, node: &Node) -> Result<()> {
    let own = lab
        .pod(&node.name)
        .into_iter()
        .flat_map(|pod| pod.addresses);
    let subnets: Vec<String> = own.map(|own| own.subnet.to_string()).collect();
    detach_port(lab, node)?;
    let start = now();
    let gone = each(&lab.nodes, |other| {
        wait(
            "the disconnected node's subnet is still in a steering address set",
            || {
                Ok(!beside::steered(lab, &other.name)?
                    .iter()
                    .any(|subnet| subnets.contains(subnet)))
            },
        )
    });
    let seconds = start.elapsed().as_secs_f64();
    attach_port(lab, node)?;
    gone.into_iter().collect::<Result<()>>()?;
    tell(&format!(
        "    the node's subnets left all steering address sets after {seconds:.1} s"
    ));
    steered(lab)
}
