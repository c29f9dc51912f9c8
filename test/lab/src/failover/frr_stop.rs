//! zebra and bgpd are ended in good order and started again, as an admin or a rollout does it.
//!
//! In: a running lab, how often, with how many more routes. Out: under pings between all
//! pods, whether a row ever left the node's OVN, and how often its kernel was short. More
//! routes come from a bgpd on the outside host, with which the node has a session.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use nix::sys::signal::Signal;

use super::outcome::Outcome;
use super::outside::{self, Outside};
use super::pinger::Pinger;
use super::watch::Watch;
use super::{PATIENCE, watched};
use crate::family::Family;
use crate::look::{imported, kernel_routes, sessions};
use crate::node::frr::boot;
use crate::process;
use crate::reach::attached;
use crate::run::{each, now, until};
use crate::state::{Lab, Node};

/// How long the daemons are away.
const AWAY: Duration = Duration::from_secs(1);
/// From the last route's return to the next stop: what the agent holds is let go by then.
const REST: Duration = Duration::from_secs(7);
/// The limit for the removal of a failed session's routes. It is shorter than a mass-withdrawal hold.
const REMOVAL: Duration = Duration::from_secs(20);
/// More routes than this are not asked for.
pub(crate) const MOST: u16 = 10_000;

/// What is ended together.
struct Stop {
    name: &'static str,
    daemons: &'static [&'static str],
    /// Ended when those are started again: watchfrr does so after zebra, because bgpd does
    /// not tell a new zebra what it sent to the old one.
    after: &'static [&'static str],
    /// The node-agent is replaced as soon as they are back.
    agent: bool,
}

const STOPS: [Stop; 4] = [
    Stop {
        name: "zebra-terminated",
        daemons: &["zebra"],
        after: &["bgpd"],
        agent: false,
    },
    Stop {
        name: "bgpd-terminated",
        daemons: &["bgpd"],
        after: &[],
        agent: false,
    },
    Stop {
        name: "frr-terminated",
        daemons: &["zebra", "bgpd"],
        after: &[],
        agent: false,
    },
    Stop {
        name: "frr-and-agent-terminated",
        daemons: &["zebra", "bgpd"],
        after: &[],
        agent: true,
    },
];

/// Stops and starts; `false` where a row left OVN.
pub(super) fn demonstrate(lab: &Lab, node: &Node, rounds: u32, more: u16) -> Result<bool> {
    let routes: Vec<String> = (0..more).map(outside::prefix).collect();
    let outside = match more {
        0 => None,
        _ => Some(Outside::start(lab, node, &routes)?),
    };
    let mut good = true;
    for stop in &STOPS {
        good &= rounds_of(lab, node, stop, rounds, &routes)?;
    }
    if let Some(outside) = outside {
        remove_router(lab, node, outside)?;
    }
    Ok(good)
}

/// Deletes the neighbor only after its routes have left OVN. The node-agent treats the routes of a deleted neighbor as a mass
/// withdrawal and holds them, but not those of a failed session.
fn remove_router(lab: &Lab, node: &Node, mut outside: Outside<'_>) -> Result<()> {
    let router = lab.values.outside_address(Family::V4)?;
    outside.kill();
    let gone = until(REMOVAL, Duration::from_millis(200), || {
        let rows = imported(lab, &node.name).ok()?;
        rows.iter().all(|(_, hop)| *hop != router).then_some(())
    });
    gone.with_context(|| {
        format!(
            "OVN on {} still has the external router's routes {} s after its session failed",
            node.name,
            REMOVAL.as_secs()
        )
    })
}

fn rounds_of(lab: &Lab, node: &Node, stop: &Stop, rounds: u32, more: &[String]) -> Result<bool> {
    complete(lab, node, more.len())?;
    watched(lab)?;
    let pinger = Pinger::start(lab, &attached(lab))?;
    let watch = Watch::start(lab, &[&node.name], more)?;
    let (start, mut back) = (now(), Ok(()));
    for _ in 0..rounds {
        back = round(lab, node, stop).and_then(|()| complete(lab, node, more.len()));
        if back.is_err() {
            break;
        }
        std::thread::sleep(REST);
    }
    let lost = pinger.stop()?;
    back?;
    watch.control(lab, &node.name)?;
    let routes = lab.nodes.len() - 1 + more.len();
    let agent = if stop.agent {
        ", then the node-agent,"
    } else {
        ""
    };
    let text = format!(
        "{}{agent} on {} stopped with SIGTERM and restarted {rounds} times, with {routes} routes",
        stop.daemons.join(" and "),
        node.name
    );
    // Pings are reported and not evaluated: with zebra, BFD ends too, and then the others take
    // their routes to this node away.
    let mut outcome = Outcome::new(stop.name, &text, start.elapsed(), None);
    outcome.pings(&lost);
    outcome.routes(&watch.stop()?, true);
    outcome.detail("routes", routes.into());
    Ok(outcome.report())
}

fn round(lab: &Lab, node: &Node, stop: &Stop) -> Result<()> {
    let record = |daemon: &&str| process::record(lab, &node.name, daemon);
    let records = stop.daemons.iter().chain(stop.after).map(record);
    let records: Vec<process::Record> = records.collect::<Result<_>>()?;
    let end = |daemon: &&str| process::stop(lab, &node.name, daemon, Signal::SIGTERM);
    // At once, as systemd and a pod's end do it.
    each(stop.daemons, end)
        .into_iter()
        .collect::<Result<()>>()?;
    std::thread::sleep(AWAY);
    each(stop.after, end).into_iter().collect::<Result<()>>()?;
    for record in records {
        let daemon = record.start.name.clone();
        process::start(lab, record.start, record.restarts)?;
        boot(lab, &node.name, &daemon)?;
    }
    if stop.agent {
        let record = process::record(lab, &node.name, "node-agent")?;
        process::stop(lab, &node.name, "node-agent", Signal::SIGTERM)?;
        process::start(lab, record.start, record.restarts)?;
    }
    Ok(())
}

/// Waits until the node has its sessions and all routes are in its kernel.
fn complete(lab: &Lab, node: &Node, more: usize) -> Result<()> {
    let peers = lab.nodes.len() - 1 + usize::from(more > 0);
    let mut seen = (0, 0);
    let whole = until(PATIENCE, Duration::from_millis(200), || {
        let all = sessions(lab, &node.name).ok()?;
        let up = all.values().filter(|s| s.state == "Established").count();
        seen = (up, kernel_routes(lab, &node.name).ok()?.len());
        (seen.0 >= peers && seen.1 >= lab.nodes.len() - 1 + more).then_some(())
    });
    whole.with_context(|| {
        let (up, routes) = seen;
        format!(
            "{} has {up} of {peers} sessions and {routes} of {} routes after {} s",
            node.name,
            lab.nodes.len() - 1 + more,
            PATIENCE.as_secs()
        )
    })
}

/// Refuses what cannot be done.
pub(super) fn check(rounds: u32, more: u16) -> Result<()> {
    if rounds == 0 || more > MOST {
        bail!("--rounds must be at least 1 and --routes at most {MOST}, not {rounds} and {more}");
    }
    Ok(())
}
