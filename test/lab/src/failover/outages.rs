//! Beside OVN-Kubernetes: what it costs when agents stand still for long, when FRR goes without a drain, and when a node is cut off.
//!
//! In: a lab of three nodes past the tunnels. Out: for each event what `change` tells. Where the routes themselves go, a pair may lose the pings
//! of BFD's detection time; no connection may break and no flow be translated, and the tunnels have to carry all pods while FRR is away.

use std::time::Duration;

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;

use super::beside::{steered, still};
use super::change::{costs, under_traffic};
use super::pinger::Losses;
use super::stream::{serve, ways};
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

/// Whether no pair lost more pings than it sends in BFD's detection time: 3 x 250 ms, and `ping` sends one each 10 to 16 ms.
fn is_within_bfd(losses: &Losses) -> bool {
    losses.by_pair.iter().all(|(_, lost)| *lost <= 750 / 16)
}

/// `false` where an event cost more than it may.
pub(super) fn demonstrate(lab: &Lab, node: &Node) -> Result<bool> {
    ensure!(
        lab.is_steered() && lab.nodes.len() > 2,
        "these events need three nodes that came up with --adopt or --ovn-kubernetes"
    );
    let mut members = networks::members(lab);
    let all = ways(&members);
    serve(&all)?;
    let mut good = under_traffic(
        (lab, &all),
        "all node-agents stopped for a minute (SIGSTOP)",
        || still(lab, 60),
    )?;
    for (how, signal) in [
        ("ended by SIGTERM", Signal::SIGTERM),
        ("killed", Signal::SIGKILL),
    ] {
        let name = format!("all of a node's FRR {how}, and started again");
        good &= costs((lab, &all), &name, is_within_bfd, || {
            without_frr(lab, node, signal)
        })?;
    }
    for network in &mut members {
        network.pods.retain(|(other, ..)| other != node);
    }
    let name = "a node cut off without a word, as by a loss of power, and back; between the others";
    Ok(under_traffic((lab, &ways(&members)), name, || cut_off(lab, node))? && good)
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
        "without FRR these pods had no way: {missing:?}"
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
        wait("its subnet is in a set still", || {
            Ok(!beside::steered(lab, &other.name)?
                .iter()
                .any(|subnet| subnets.contains(subnet)))
        })
    });
    let seconds = start.elapsed().as_secs_f64();
    attach_port(lab, node)?;
    gone.into_iter().collect::<Result<()>>()?;
    tell(&format!(
        "    its subnets were in no set after {seconds:.1} s"
    ));
    steered(lab)
}
