//! What failures cost: a bgpd that dies and comes back, a node's uplink that is cut, and
//! an FRR that is ended in good order.
//!
//! In: a running lab. Out: under pings between all pods, how many were lost while bgpd
//! was away; and how long after a cut the other nodes still have routes to the node, in
//! the kernel and in OVN. A cut is silent: no end of any link loses its carrier.

mod auto;
mod beside;
mod change;
mod churn;
mod components;
mod frr_stop;
mod outages;
mod outcome;
mod outside;
pub(crate) mod path_faults;
mod paths;
mod pinger;
mod reflector;
mod router;
mod stream;
mod topology;
mod traffic;
mod watch;

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use clap::Args;
use nix::sys::signal::Signal;
use serde_json::json;

use crate::look::{Session, bfd_not_up, kernel_routes, last_reset, sessions};
use crate::node::frr::boot;
use crate::node::link::{attach_port, detach_port};
use crate::process;
use crate::reach::{attached, unreached};
use crate::run::{now, tell, until};
use crate::state::{Lab, Node};

pub(crate) use change::again;
use outcome::{HITLESS, Outcome};
use pinger::Pinger;
use watch::{Side, Watch};

/// How long bgpd is away.
const AWAY: Duration = Duration::from_secs(5);
/// How long sessions may need to come back, and routes to go.
const PATIENCE: Duration = Duration::from_secs(200);
/// How long BFD may need to come up after its sessions: it begins with a packet a second.
const BFD_PATIENCE: Duration = Duration::from_secs(30);
/// How long pings go on after the last session is back: routes follow their sessions.
const AFTER: Duration = Duration::from_secs(8);

/// The scenarios and their descriptions. Only the first two run by default.
const SCENARIOS: [(&str, &str); 13] = [
    ("bgpd", "kill a node's bgpd and restart it"),
    ("cut", "silently disconnect a node's uplink"),
    (
        "components",
        "kill or freeze each component in turn, and print a table",
    ),
    (
        "frr-stop",
        "stop zebra and bgpd with SIGTERM and restart them",
    ),
    (
        "change",
        "switch outbound SNAT, restart agents, add and delete a network",
    ),
    (
        "topology",
        "change between full mesh and route reflectors (5 nodes or more)",
    ),
    (
        "auto",
        "add and remove nodes until --topology auto has switched both ways",
    ),
    (
        "router",
        "cut the link of one of several routers (needs up --example)",
    ),
    ("reflector", "kill, disconnect and drain a route reflector"),
    ("adopt", "migration, rollback and faults in adopt mode"),
    ("adopt-users", "the same for user-defined networks"),
    (
        "adopt-outages",
        "long outages of the agents, FRR and a node in adopt mode",
    ),
    (
        "adopt-paths",
        "faults that only probes detect, such as an underlay that filters pod addresses",
    ),
];

/// Parses a scenario's name; `beside` is an alias of `adopt` in each.
fn scenario(word: &str) -> std::result::Result<String, String> {
    let name = word.replacen("beside", "adopt", 1);
    let names = SCENARIOS.map(|(name, _)| name);
    if names.contains(&name.as_str()) {
        return Ok(name);
    }
    Err(format!(
        "no such scenario; the scenarios are {}",
        names.join(", ")
    ))
}

/// The end of `failover --help`.
pub(crate) fn help() -> String {
    let scenarios = SCENARIOS.map(|(name, text)| format!("  {name:14} {text}\n"));
    format!(
        "Scenarios (beside is an alias of adopt):\n{}\n{}
Events of adopt-paths:\n{}
Examples:
  hack/lab failover --only bgpd
  hack/lab failover --only adopt --events rollback,agents-killed --state-only",
        scenarios.concat(),
        beside::help(),
        paths::help()
    )
}

/// The options of `failover`.
#[derive(Debug, Args)]
pub(crate) struct Wanted {
    /// The scenario to run (default: bgpd, then cut).
    #[arg(long, value_name = "SCENARIO", value_parser = scenario)]
    only: Option<String>,
    /// For adopt, adopt-users and adopt-paths: run only these events, separated by commas. rollback and migrate always run together.
    #[arg(long, value_delimiter = ',')]
    events: Vec<String>,
    /// For change and the adopt scenarios: report outages without judging them. SNAT, broken connections, changed rows and lasting unreachability still fail.
    #[arg(long)]
    state_only: bool,
    /// The node to break, or the router for the router scenario (default: the first).
    #[arg(long)]
    node: Option<String>,
    /// For frr-stop: how many times to repeat each stop.
    #[arg(long, default_value_t = 20)]
    rounds: u32,
    /// For frr-stop: how many external routes to add to the routes between nodes.
    #[arg(long, default_value_t = 1)]
    routes: u16,
}

/// How long pods may take to reach each other before anything is broken.
const FIRST: Duration = Duration::from_secs(10);

/// Runs a scenario, or the first two; `false` if an event fails.
pub(crate) fn demonstrate(lab: &Lab, wanted: &Wanted) -> Result<bool> {
    let (only, node) = (wanted.only.as_deref(), wanted.node.as_deref());
    frr_stop::check(wanted.rounds, wanted.routes)?;
    if !wanted.events.is_empty() && !matches!(only, Some("adopt" | "adopt-users" | "adopt-paths")) {
        bail!("--events needs --only adopt, adopt-users or adopt-paths");
    }
    if wanted.state_only && !only.is_some_and(|name| name == "change" || name.starts_with("adopt"))
    {
        bail!("--state-only needs --only change, adopt, adopt-users, adopt-outages or adopt-paths");
    }
    if only == Some("router") {
        tell(&format!(
            "failover: {} nodes, load {}",
            lab.nodes.len(),
            load()
        ));
        return router::demonstrate(lab, node);
    }
    let first = lab.nodes.first().context("the lab has no node")?;
    let node = match node {
        Some(name) => lab.node(name)?,
        None => first,
    };
    if lab.nodes.len() < 2 {
        bail!("failover needs at least two nodes");
    }
    let pods = attached(lab);
    // The first packet of a way may take longer than an answer is waited for, on a slow machine.
    if let Some((from, to)) = unreached(lab, &pods, now() + FIRST).first() {
        bail!("the pod on {from} cannot reach the pod on {to}, even before the failure");
    }
    tell(&format!(
        "failover: profile {}, {} nodes, load {}",
        lab.profile,
        lab.nodes.len(),
        load()
    ));
    if only == Some("frr-stop") {
        return frr_stop::demonstrate(lab, node, wanted.rounds, wanted.routes);
    }
    watched(lab)?;
    match only {
        Some("components") => components::demonstrate(lab, node),
        Some("change") => change::demonstrate(lab, wanted.state_only),
        Some("adopt") => beside::demonstrate(lab, node, false, wanted),
        Some("adopt-users") => beside::demonstrate(lab, node, true, wanted),
        Some("adopt-outages") => outages::demonstrate(lab, node, wanted.state_only),
        Some("adopt-paths") => paths::demonstrate(lab, node, wanted),
        Some("topology") => topology::demonstrate(lab),
        Some("auto") => auto::demonstrate(lab),
        Some("reflector") => reflector::demonstrate(lab),
        Some("bgpd") => restart(lab, node),
        Some("cut") => cut(lab, node),
        _ => Ok(restart(lab, node)? & cut(lab, node)?),
    }
}

/// A session that has been up for less is one that comes and goes while FRR starts.
const YOUNG: Duration = Duration::from_secs(10);

/// Waits until BFD watches every session that has it, and every session has been up for a while: what is broken before
/// costs a hold time, or the time in which a node-agent does not believe that a young session has ended.
fn watched(lab: &Lab) -> Result<()> {
    let mut down = Vec::new();
    let up = until(BFD_PATIENCE, Duration::from_millis(200), || {
        down.clear();
        for node in &lab.nodes {
            let of_node = bfd_not_up(lab, &node.name).and_then(|mut not_up| {
                not_up.extend(young(lab, &node.name)?);
                Ok(not_up)
            });
            let of_node = of_node.unwrap_or_else(|why| vec![format!("{why:#}")]);
            down.extend(of_node.iter().map(|peer| format!("{}: {peer}", node.name)));
        }
        down.is_empty().then_some(())
    });
    if up.is_none() {
        bail!(
            "BFD or BGP sessions are not up after {} s: {}",
            BFD_PATIENCE.as_secs(),
            down.join(", ")
        );
    }
    Ok(())
}

/// Peers whose sessions are not up, or not for long.
fn young(lab: &Lab, node: &str) -> Result<Vec<String>> {
    let all = sessions(lab, node)?;
    let old = |s: &Session| s.state == "Established" && Duration::from_millis(s.uptime) >= YOUNG;
    let young = all.iter().filter(|(_, session)| !old(session));
    Ok(young
        .map(|(peer, s)| format!("{peer} {}", s.state))
        .collect())
}

/// Mean number of running processes in the last minute, as the kernel counts it.
pub(crate) fn load() -> String {
    let text = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    text.split_whitespace().next().unwrap_or("?").to_owned()
}

/// bgpd dies, and comes back as watchfrr brings it back.
fn restart(lab: &Lab, node: &Node) -> Result<bool> {
    let pods = attached(lab);
    // One session and one route per peer and family.
    let peers = lab.nodes.len().saturating_sub(1) * lab.values.families().len();
    let pinger = Pinger::start(lab, &pods)?;
    std::thread::sleep(Duration::from_secs(2));
    let all: Vec<&str> = lab.nodes.iter().map(|n| n.name.as_str()).collect();
    let watch = Watch::start(lab, &all, &[])?;
    let start = now();
    let record = process::record(lab, &node.name, "bgpd")?;
    process::stop(lab, &node.name, "bgpd", Signal::SIGKILL)?;
    std::thread::sleep(AWAY);
    // bgpd keeps the last reason only: asked before sessions are tried again.
    let ended = ends(lab, node)?;
    process::start(lab, record.start, record.restarts)?;
    boot(lab, &node.name, "bgpd")?;
    let back = until(PATIENCE, Duration::from_millis(200), || {
        let all = sessions(lab, &node.name).ok()?;
        let up = all.values().filter(|s| s.state == "Established").count();
        let routes = kernel_routes(lab, &node.name).ok()?.len();
        (up == peers && routes >= peers).then(|| start.elapsed().as_secs_f64())
    });
    std::thread::sleep(AFTER);
    let lost = pinger.stop()?;
    // Where all is back: what is not is reported below.
    if back.is_some() {
        watch.control(lab, &node.name)?;
    }
    let gaps = watch.stop()?;
    let Some(back) = back else {
        bail!(
            "bgpd on {} has not restored all {peers} sessions and their routes after {} s",
            node.name,
            PATIENCE.as_secs()
        );
    };
    let text = format!(
        "bgpd on {} killed and restarted after {} s",
        node.name,
        AWAY.as_secs()
    );
    // Only the resilient profile has graceful restart, which keeps the routes on all nodes.
    let is_graceful = lab.profile == "resilient";
    let mut outcome = Outcome::new(
        "bgpd-killed",
        &text,
        Duration::from_secs_f64(back),
        is_graceful.then_some(HITLESS),
    );
    outcome.pings(&lost);
    outcome.routes(&gaps, is_graceful);
    for (peer, why) in &ended {
        outcome.note(format!(
            "last reset of {peer}'s session with {}: {why}",
            node.name
        ));
    }
    outcome.detail("last_reset", json!(ended));
    Ok(outcome.report())
}

/// Why the other nodes' sessions with this one ended, by node.
fn ends(lab: &Lab, node: &Node) -> Result<BTreeMap<String, String>> {
    let others = lab.nodes.iter().filter(|other| other.name != node.name);
    let why = |other: &Node| {
        let why = last_reset(lab, &other.name, lab.address(node))?;
        Ok((other.name.clone(), why))
    };
    others.map(why).collect()
}

/// The uplink is cut and reconnected.
fn cut(lab: &Lab, node: &Node) -> Result<bool> {
    let others = lab.nodes.iter().filter(|other| *other != node);
    let others: Vec<&str> = others.map(|other| other.name.as_str()).collect();
    let watch = Watch::start(lab, &others, &[])?;
    let start = now();
    detach_port(lab, node)?;
    let gone = until(PATIENCE, Duration::from_millis(20), || {
        watch.all_short().then(|| start.elapsed().as_secs_f64())
    });
    if gone.is_some() {
        // A route that is held or comes back would show here.
        std::thread::sleep(Duration::from_secs(1));
    }
    let gaps = watch.stop()?;
    let corrected = now();
    attach_port(lab, node)?;
    let pods = attached(lab);
    let missing = unreached(lab, &pods, corrected + PATIENCE);
    let back = corrected.elapsed().as_secs_f64();
    if gone.is_none() {
        bail!(
            "the uplink of {} was cut, but other nodes still have its routes after {} s",
            node.name,
            PATIENCE.as_secs()
        );
    }
    let first = |name: &str, side: Side| {
        let of = gaps.iter().find(|g| g.node == name && g.side == side)?;
        Some(of.first()?.saturating_duration_since(start).as_secs_f64())
    };
    let (mut kernel, mut ovn) = (Vec::new(), Vec::new());
    for other in &others {
        kernel.extend(first(other, Side::Kernel));
        ovn.extend(first(other, Side::Ovn));
    }
    let most = |all: &[f64]| all.iter().copied().fold(0.0, f64::max);
    let share = kernel.iter().zip(&ovn).map(|(k, o)| (o - k).max(0.0));
    let share: Vec<f64> = share.collect();
    let text = format!("the uplink of {} is cut and restored", node.name);
    let mut outcome = Outcome::new("uplink-cut", &text, start.elapsed(), None);
    let [kernel, ovn, share] = [&kernel, &ovn, &share].map(|times| (most(times) * 1000.0).round());
    outcome.note(format!("the other nodes removed its routes from the kernel after {kernel} ms and from OVN after {ovn} ms (the node-agent took at most {share} ms)"));
    outcome.detail(
        "withdrawn_ms",
        json!({"kernel": kernel, "ovn": ovn, "node_agent": share}),
    );
    if missing.is_empty() {
        outcome.note(format!(
            "all pods were reachable {back:.1} s after the uplink was restored"
        ));
    } else {
        outcome.fail(
            "unreachable",
            format!(
                "{} pod pairs are unreachable {back:.0} s after the uplink was restored",
                missing.len()
            ),
        );
    }
    Ok(outcome.report())
}
