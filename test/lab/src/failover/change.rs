//! What changes of the nodes' configuration and programs cost those who use the network meanwhile.
//!
//! In: a running lab. Out: for each change how many pings between pods were lost, how long a lasting TCP connection stood
//! still, and how many new flows between pods bore another address than the pod's own: those must be none, because at no
//! moment of a change may pods' traffic to pods be translated.

use std::time::Duration;

use anyhow::{Context, Result};
use nix::sys::signal::Signal;

use super::stream::{serve, ways};
use super::traffic::Traffic;
use crate::apiserver::kubectl;
use crate::daemons::{configure_agents, configure_managers, not_ready};
use crate::networks::{self, UserNetwork};
use crate::node::ovs::nbctl;
use crate::pods::has_switch_named;
use crate::process;
use crate::proof;
use crate::run::{each, slower, until};
use crate::state::{Lab, Node};

/// How long a change may take.
fn patience() -> Duration {
    Duration::from_secs(90) * slower()
}

/// How often outbound SNAT is switched; even, so that it ends as it was.
const TURNS: u32 = 6;
/// A network that comes and goes; no lab has these addresses unless it is asked to.
const PASSING: &str = "passing=10.219.0.0/16/24";

/// All changes; `false` where one of them had pods' traffic to pods translated, or cost a pair of pods its way.
pub(super) fn demonstrate(lab: &Lab, state_only: bool) -> Result<bool> {
    let ways = &ways(&networks::members(lab));
    serve(ways)?;
    let traffic = Traffic {
        lab,
        ways,
        state_only,
    };
    let text = format!("outbound SNAT switched {TURNS} times");
    let mut good = traffic.hitless("snat-switched", &text, || {
        let switched = switch_snat(lab);
        // Also where something went wrong on the way.
        configure(lab)?;
        switched
    })?;
    for (name, daemon, signal) in [
        ("agents-killed", "node-agent", Signal::SIGKILL),
        ("agents-terminated", "node-agent", Signal::SIGTERM),
        ("ovn-controllers-killed", "ovn-controller", Signal::SIGKILL),
    ] {
        let text = format!("every {daemon} stopped with {signal} and restarted");
        good &= traffic.hitless(name, &text, || again(lab, daemon, signal))?;
    }
    if !lab.networks.is_empty() {
        let passing: UserNetwork = PASSING.parse()?;
        good &= traffic.hitless(
            "network-created",
            "a user-defined network is created",
            || come(lab, &passing),
        )?;
        good &= traffic.hitless("network-deleted", "that network is deleted", || {
            go(lab, &passing)
        })?;
    }
    Ok(good)
}

pub(super) fn configure(lab: &Lab) -> Result<()> {
    configure_managers(lab)?;
    configure_agents(lab)
}

fn switch_snat(lab: &Lab) -> Result<()> {
    let mut turned = lab.clone();
    for _ in 0..TURNS {
        let other = if turned.outward.is_translated() {
            "disabled"
        } else {
            "enabled"
        };
        turned.outward.outbound_snat = other.to_owned();
        configure(&turned)?;
        let done = until(patience(), Duration::from_millis(200), || {
            let all = each(&turned.nodes, |node| {
                proof::translates_as_asked(&turned, node)
            });
            all.iter().all(|right| *right).then_some(())
        });
        done.with_context(|| {
            format!(
                "outbound SNAT is not {other} everywhere after {} s",
                patience().as_secs()
            )
        })?;
        // What the last flows say comes after what the databases say.
        std::thread::sleep(Duration::from_secs(1));
    }
    Ok(())
}

pub(crate) fn again(lab: &Lab, daemon: &str, signal: Signal) -> Result<()> {
    let one = |node: &Node| {
        let record = process::record(lab, &node.name, daemon)?;
        process::stop(lab, &node.name, daemon, signal)?;
        process::start(lab, record.start, record.restarts).map(drop)
    };
    each(&lab.nodes, one).into_iter().collect::<Result<()>>()?;
    let works = |node: &Node| match daemon {
        "node-agent" => (not_ready(lab, &node.name).iter()).all(|(name, _)| *name != daemon),
        // It answers when its ovn-controller has made flows of all rows.
        _ => nbctl(lab, &node.name)
            .args(["--wait=hv", "sync"])
            .run()
            .is_ok(),
    };
    for node in &lab.nodes {
        let back = until(patience(), Duration::from_millis(200), || {
            works(node).then_some(())
        });
        back.with_context(|| format!("{daemon} on {} is not ready after its restart", node.name))?;
    }
    // It reads, compares, and writes where something differs.
    std::thread::sleep(Duration::from_secs(5));
    Ok(())
}

fn come(lab: &Lab, network: &UserNetwork) -> Result<()> {
    let more = Lab {
        networks: vec![network.clone()],
        ..lab.clone()
    };
    networks::create(&more)?;
    stands(lab, network, true)
}

fn go(lab: &Lab, network: &UserNetwork) -> Result<()> {
    let object = format!("delete clusteruserdefinednetwork {}", network.name);
    kubectl(lab).words(&object).run()?;
    stands(lab, network, false)
}

/// Waits until its switch is on every node, or on none.
fn stands(lab: &Lab, network: &UserNetwork, there: bool) -> Result<()> {
    let is_so = || {
        let all = each(&lab.nodes, |node| {
            let place = network.place(lab, &node.name);
            has_switch_named(lab, &node.name, &place.switch)
        });
        all.iter().all(|has| *has == there).then_some(())
    };
    until(patience(), Duration::from_millis(500), is_so).with_context(|| {
        format!(
            "network {} has not converged after {} s",
            network.name,
            patience().as_secs()
        )
    })
}
