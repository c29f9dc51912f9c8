//! The scenario `adopt-paths`: outages under faults that BGP does not notice.
//!
//! In: a lab in adopt mode with `path = auto`. Out: for each fault the longest outage between two nodes, from pods and from
//! hosts, and whether NodeRoutes reports the cause, the expected path takes over, and all paths return after the repair.
//! Invariant: a fault lasts longer than the limit, so its repair cannot hide a missing fallback. Not here: the faults (`path_faults`).

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use nix::sys::signal::Signal;
use serde_json::Value;

use super::beside::steered;
use super::outcome::{HITLESS, Outcome};
use super::path_faults::Fault;
use super::stream::{Way, serve, ways};
use super::traffic::Traffic;
use super::{Wanted, watched};
use crate::apiserver::get;
use crate::beside::steering::{DEFAULT, PodPath, Steering};
use crate::beside::wait;
use crate::node::frr::{DAEMONS, boot};
use crate::run::{each, now, slower, until};
use crate::state::{Lab, Node};
use crate::{daemons, networks, process};

/// The longest outage that a fault may cause.
const LIMIT: Duration = Duration::from_secs(5);
/// How long a fault lasts at least.
const LASTS: Duration = Duration::from_secs(8);
/// How long NodeRoutes may take to report a cause. Large probes are sent less often than small ones.
const REPORTED: Duration = Duration::from_secs(45);
/// How long the node-agents and FRR are stopped: longer than the hold time.
const STOPPED: Duration = Duration::from_secs(12);

/// What happens in an event.
#[derive(Clone, Copy)]
enum Action {
    /// A fault, the causes of which NodeRoutes must report one, and the paths that may carry pod traffic meanwhile.
    Break(Fault, &'static [&'static str], &'static [PodPath]),
    /// The node-agent and FRR stop on all nodes.
    StopDaemons,
}

/// An event's name, its description, the value of `[no-overlay] path`, and what happens.
type Event = (&'static str, &'static str, &'static str, Action);

const ANY_PATH: &[PodPath] = &[PodPath::Direct, PodPath::Host, PodPath::Tunnel];

#[rustfmt::skip]
const EVENTS: [Event; 10] = [
    ("pod-sources-dropped", "the underlay drops a node's packets from pod addresses", "auto",
        Action::Break(Fault::PodSources, &["NoPeerReplies", "NoReply"], &[PodPath::Tunnel])),
    ("unknown-macs-dropped", "the underlay drops a node's frames from unknown MAC addresses", "auto",
        Action::Break(Fault::UnknownMacs, &["DirectPathFiltered"], &[PodPath::Host])),
    ("large-packets-dropped", "the underlay drops a node's large packets from pod addresses", "auto",
        Action::Break(Fault::LargePackets, &["LargePacketsLost"], ANY_PATH)),
    ("static-route", "a static route replaces the route to a pod subnet", "auto",
        Action::Break(Fault::StaticRoute, &["ForeignRoute"], &[PodPath::Direct])),
    ("specific-route", "a static route overrides half of a pod subnet", "auto",
        Action::Break(Fault::MoreSpecificRoute, &["ForeignRoute"], &[PodPath::Direct])),
    ("forward-chain", "a third party's forward chain drops everything", "auto",
        Action::Break(Fault::ForwardChain, &["DroppedOnHost"], &[PodPath::Direct])),
    ("daemons-stopped", "every node-agent and all of FRR stopped for 12 s", "auto", Action::StopDaemons),
    ("host-static-route", "static-route with path = host", "host",
        Action::Break(Fault::StaticRoute, &["ForeignRoute"], &[PodPath::Tunnel])),
    ("host-specific-route", "specific-route with path = host", "host",
        Action::Break(Fault::MoreSpecificRoute, &["ForeignRoute"], &[PodPath::Tunnel])),
    ("host-forward-chain", "forward-chain with path = host", "host",
        Action::Break(Fault::ForwardChain, &["DroppedOnHost"], &[PodPath::Tunnel])),
];

/// The list of events for `--help`.
pub(super) fn help() -> String {
    let lines = EVENTS.map(|(name, text, ..)| format!("  {name:23} {text}\n"));
    lines.concat()
}

/// Runs the selected events on a node; returns whether all passed.
pub(super) fn demonstrate(lab: &Lab, node: &Node, wanted: &Wanted) -> Result<bool> {
    let is_auto = matches!(lab.outward.path.as_deref(), None | Some("auto"));
    ensure!(
        lab.is_steered() && is_auto && lab.outward.probe_interval != Some(0),
        "this scenario needs a lab started with --adopt or --ovn-kubernetes, with --path auto and with probes"
    );
    let known = EVENTS.map(|(name, ..)| name);
    let mut names = wanted.events.iter();
    if let Some(name) = names.find(|name| !known.contains(&name.as_str())) {
        bail!(
            "--events {name}: no such event; the events are {}",
            known.join(", ")
        );
    }
    let peer = lab.nodes.iter().find(|other| *other != node);
    let pair = [node, peer.context("the lab has only one node")?];
    let (of_pods, of_hosts) = ways_between(lab, pair);
    let all = [of_pods.clone(), of_hosts].concat();
    serve(&all)?;
    let mut good = true;
    for (name, text, path, action) in EVENTS {
        if !wanted.events.is_empty() && !wanted.events.iter().any(|event| event == name) {
            continue;
        }
        let mut configured = lab.clone();
        configured.outward.path = Some(path.to_owned());
        select_path(&configured)?;
        let traffic = Traffic {
            lab: &configured,
            ways: &all,
            state_only: wanted.state_only,
        };
        let outcome = match action {
            Action::Break(fault, causes, paths) => {
                under_fault(traffic, (name, text), pair, (fault, causes, paths))
            }
            Action::StopDaemons => {
                let ways = &of_pods;
                without_daemons(Traffic { ways, ..traffic }, name, text)
            }
        };
        good &= outcome?.report();
    }
    select_path(lab)?;
    Ok(good)
}

/// The ways between the pods of two nodes, and those from each node's host to the other node's pod.
fn ways_between(lab: &Lab, pair: [&Node; 2]) -> (Vec<Way>, Vec<Way>) {
    let mut members = networks::members(lab);
    members.truncate(1);
    for network in &mut members {
        network.pods.retain(|(node, ..)| pair.contains(&node));
    }
    let (of_pods, mut of_hosts) = (ways(&members), Vec::new());
    for (node, pod, _) in members.iter().flat_map(|network| &network.pods) {
        for own in &pod.addresses {
            let from_pod = of_pods.iter().filter(|way| way.from == own.address);
            of_hosts.extend(from_pod.map(|way| Way {
                name: format!("host {} -> {}", node.name, way.to),
                namespaces: (lab.namespace(&node.name), way.namespaces.1.clone()),
                from: own.management(),
                to: way.to,
            }));
        }
    }
    (of_pods, of_hosts)
}

/// Writes the node-agents' configuration, and waits until its paths are in use and no node reports a failure.
fn select_path(lab: &Lab) -> Result<()> {
    daemons::configure_agents(lab)?;
    let wants_direct = lab.outward.path.as_deref() != Some("host");
    for Node { name, .. } in &lab.nodes {
        wait(
            &format!("{name} has not followed [no-overlay] path"),
            || Ok(Steering::read(lab, name, DEFAULT)?.has_direct_path() == wants_direct),
        )?;
    }
    steered(lab)?;
    for node in &lab.nodes {
        wait(
            &format!("{} still reports a path failure", node.name),
            || Ok(reported_causes(lab, node)?.is_empty()),
        )?;
    }
    Ok(())
}

/// The causes of the path failures in a node's NodeRoutes.
fn reported_causes(lab: &Lab, node: &Node) -> Result<Vec<String>> {
    let object = get(
        lab,
        &format!("/apis/noverlay.io/v1alpha1/noderoutes/{}", node.name),
    )?;
    let networks = object.pointer("/status/networks").and_then(Value::as_array);
    let networks = networks.context("NodeRoutes has no networks")?.iter();
    let failures = networks.filter_map(|network| network.pointer("/paths/failures")?.as_array());
    let causes = failures
        .flatten()
        .filter_map(|failure| failure.get("cause")?.as_str());
    let causes: BTreeSet<&str> = causes.collect();
    Ok(causes.into_iter().map(str::to_owned).collect())
}

/// Measures a fault from its start until all paths have returned after its repair.
fn under_fault(
    traffic: Traffic<'_>,
    (name, text): (&'static str, &str),
    [node, peer]: [&Node; 2],
    (fault, causes, allowed): (Fault, &[&str], &[PodPath]),
) -> Result<Outcome> {
    let lab = traffic.lab;
    let subnets = lab
        .pod(&peer.name)
        .context("the peer has no pod")?
        .addresses;
    let is_expected = |seen: &[String]| seen.iter().any(|cause| causes.contains(&cause.as_str()));
    let (mut seen, mut paths) = (Vec::new(), Vec::new());
    let mut outcome = traffic.measure(name, text, LIMIT, || {
        fault.set(lab, node, peer, true)?;
        let start = now();
        until(REPORTED * slower(), Duration::from_millis(500), || {
            seen = reported_causes(lab, node).ok()?;
            (is_expected(&seen) && start.elapsed() >= LASTS * slower()).then_some(())
        });
        let steering = Steering::read(lab, &node.name, DEFAULT);
        fault.set(lab, node, peer, false)?;
        let steering = steering?;
        paths.extend(
            subnets
                .iter()
                .map(|own| steering.path_to(&own.subnet.to_string())),
        );
        select_path(lab)
    })?;
    outcome.note(format!(
        "{} reported {seen:?}; paths to {}: {paths:?}",
        node.name, peer.name
    ));
    outcome.detail("causes", seen.clone().into());
    if !is_expected(&seen) {
        outcome.fail(
            "not-reported",
            format!("NodeRoutes reports none of {causes:?}"),
        );
    }
    if !paths.iter().all(|path| allowed.contains(path)) {
        outcome.fail("wrong-path", format!("the path must be one of {allowed:?}"));
    }
    Ok(outcome)
}

/// Measures pod traffic while the node-agent and FRR are stopped on all nodes, then starts them again.
fn without_daemons(traffic: Traffic<'_>, name: &'static str, text: &str) -> Result<Outcome> {
    let lab = traffic.lab;
    let mut stopped = Vec::new();
    let outcome = traffic.measure(name, text, HITLESS, || {
        // The node-agents stop first: a running one would react to the withdrawn routes.
        for daemon in std::iter::once("node-agent").chain(DAEMONS) {
            for node in &lab.nodes {
                stopped.push(process::record(lab, &node.name, daemon)?);
            }
            let stop = |node: &Node| process::stop(lab, &node.name, daemon, Signal::SIGTERM);
            each(&lab.nodes, stop).into_iter().collect::<Result<()>>()?;
        }
        std::thread::sleep(STOPPED);
        // The direct path is still selected, so the traffic did not survive on the tunnel.
        steered(lab)
    });
    for record in stopped {
        process::start(lab, record.start, record.restarts)?;
    }
    for node in &lab.nodes {
        let mut all = DAEMONS.iter();
        all.try_for_each(|daemon| boot(lab, &node.name, daemon))?;
    }
    watched(lab)?;
    outcome
}
