//! What it costs those who use the network when our daemons, beside OVN-Kubernetes or an imitation of it, lead it past the tunnels
//! and back, and when something of it is changed under them.
//!
//! In: a lab that was brought up with `--adopt` or `--ovn-kubernetes`. Out: for each event what `change` tells: pings lost, the longest silence of
//! a TCP connection, flows between pods that bore another address. The tunnels remain available, so no event may interrupt forwarding.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use super::Wanted;
use super::change::again;
use super::churn::{Chance, advertised_by_others, attachments, pods};
use super::outcome::HITLESS;
use super::stream::{serve, ways};
use super::traffic::Traffic;
use crate::apiserver::{get, kubectl};
use crate::beside::player::{self, replace_flows};
use crate::beside::steering::{DEFAULT, Steering};
use crate::beside::{KEEPER, follow, found, is_back, users, wait, wait_for_no_overlay};
use crate::daemons::configure_node_agent;
use crate::family::Family;
use crate::look::{rows, word};
use crate::networks;
use crate::node::ovs::nbctl;
use crate::ovn_kubernetes;
use crate::process;
use crate::run::{each, tool};
use crate::state::{Lab, Node, text};

/// An event's name, its description, and the function that causes it.
type Event = (&'static str, &'static str, fn(&Lab, &Node) -> Result<()>);

const EVENTS: [Event; 13] = [
    ("rollback", "all nodes roll back to Geneve", |lab, _| {
        all(lab, "geneve")
    }),
    ("migrate", "all nodes switch to no-overlay", |lab, _| {
        all(lab, "no-overlay")
    }),
    (
        "rolling",
        "nodes roll back to Geneve one by one, then return to no-overlay",
        one_by_one,
    ),
    (
        "agents-killed",
        "every node-agent killed and restarted",
        |lab, _| again(lab, "node-agent", Signal::SIGKILL),
    ),
    (
        "agents-terminated",
        "every node-agent stopped with SIGTERM and restarted",
        |lab, _| again(lab, "node-agent", Signal::SIGTERM),
    ),
    (
        "ovn-controllers-killed",
        "every ovn-controller killed and restarted",
        |lab, _| again(lab, "ovn-controller", Signal::SIGKILL),
    ),
    (
        "bridge-address",
        "an address is added to a node's bridge and removed",
        address,
    ),
    (
        "agents-frozen",
        "every node-agent frozen for 10 s (SIGSTOP)",
        |lab, _| still(lab, 10),
    ),
    (
        "policy-deleted",
        "a node's steering policies deleted by hand",
        policies,
    ),
    (
        "acls-deleted",
        "a node's port group and its ACLs deleted by hand",
        |lab, node| by_hand(lab, node, "port_group", "name=noverlay_mp_default"),
    ),
    ("ip-rule-deleted", "a node's ip rule deleted by hand", rule),
    (
        "nftables-flushed",
        "a node's nftables ruleset flushed",
        filter,
    ),
    (
        "drain",
        "a node is drained, has its bgpd restarted, and returns",
        drain,
    ),
];

/// What the imitation does.
const OF_IMITATION: [Event; 7] = [
    ("pod-churn", "pods added and deleted on all nodes", pods),
    (
        "attachments-rewritten",
        "NetworkAttachmentDefinitions rewritten at random",
        attachments,
    ),
    (
        "flows-replaced",
        "the bridge's flows replaced ten times on all nodes",
        flows,
    ),
    (
        "gateway-sync",
        "the simulator rewrites its gateway rows ten times on all nodes",
        syncs,
    ),
    (
        "simulator-killed",
        "the simulator killed and restarted on all nodes",
        restart,
    ),
    (
        "nat-recreated",
        "the simulator re-creates its NAT rows on random nodes",
        anew,
    ),
    (
        "two-writers",
        "OVN-Kubernetes' own no-overlay mode and route advertisements toggled at random",
        two_writers,
    ),
];

/// What the real one does.
const OF_OVN_KUBERNETES: [Event; 2] = [
    (
        "ovnkube-terminated",
        "OVN-Kubernetes stopped with SIGTERM and restarted on all nodes",
        |lab, _| start_again(lab, Signal::SIGTERM),
    ),
    (
        "ovnkube-killed",
        "OVN-Kubernetes killed and restarted on all nodes",
        |lab, _| start_again(lab, Signal::SIGKILL),
    ),
];

/// After its gateway's rows OVN-Kubernetes writes the bridge's flows and the host's part.
const STARTED: Duration = Duration::from_secs(20);

/// With networks of users over tunnels.
const OF_USERS: [Event; 8] = [
    (
        "no-tunnel",
        "networks with transport NoOverlay carry full-size packets, and are deleted",
        |lab, _| users::no_tunnel::check_and_delete(lab),
    ),
    (
        "migrate",
        "user-defined networks switch to no-overlay",
        |lab, _| {
            users::carried(lab, false)?;
            users::lead(lab, true)?;
            users::take_direct_path(lab)?;
            users::carried(lab, true)
        },
    ),
    (
        "agents-killed",
        "every node-agent killed and restarted",
        |lab, _| {
            again(lab, "node-agent", Signal::SIGKILL)?;
            users::carried(lab, true)
        },
    ),
    (
        "attachments-rewritten",
        "NetworkAttachmentDefinitions rewritten at random",
        |lab, node| {
            attachments(lab, node)?;
            users::carried(lab, true)
        },
    ),
    (
        "nat-recreated",
        "the simulator's SNAT row deleted on a node and re-created",
        |lab, node| {
            users::translation(lab, node)?;
            users::carried(lab, true)
        },
    ),
    (
        "network-churn",
        "another network is created, switched to no-overlay, and deleted",
        |lab, _| {
            users::passing(lab)?;
            users::carried(lab, true)
        },
    ),
    (
        "nftables-flushed",
        "a node's nftables ruleset flushed",
        |lab, node| {
            filter(lab, node)?;
            users::carried(lab, true)
        },
    ),
    (
        "rollback",
        "user-defined networks roll back to Geneve",
        |lab, _| {
            users::lead(lab, false)?;
            users::carried(lab, false)
        },
    ),
];

/// Each of these two events starts from the state that the other leaves.
const SWITCHES: [&str; 2] = ["rollback", "migrate"];

/// Events during which no node may modify, delete or re-create a steering row of the default network.
const ROWS_STAY: [&str; 7] = [
    "agents-killed",
    "agents-terminated",
    "ovn-controllers-killed",
    "agents-frozen",
    "pod-churn",
    "flows-replaced",
    "gateway-sync",
];

/// The list of events for `--help`.
pub(super) fn help() -> String {
    let list = |events: &[Event]| -> String {
        events
            .iter()
            .map(|(name, text, _)| format!("  {name:23} {text}\n"))
            .collect()
    };
    format!(
        "Events of adopt:\n{}With the simulator:\n{}With real OVN-Kubernetes:\n{}\nEvents of adopt-users:\n{}",
        list(&EVENTS),
        list(&OF_IMITATION),
        list(&OF_OVN_KUBERNETES),
        list(&OF_USERS)
    )
}

/// The events with these names, or all, in the order of their tables.
fn select(is_real: bool, of_users: bool, names: &[String]) -> Result<Vec<&'static Event>> {
    let mut events: Vec<&Event> = match (of_users, is_real) {
        // Its own row comes back when it starts, not before.
        (true, true) => OF_USERS
            .iter()
            .filter(|event| event.0 != "nat-recreated")
            .collect(),
        // The imitation makes no networks.
        (true, false) => OF_USERS
            .iter()
            .filter(|event| event.0 != "network-churn")
            .collect(),
        (false, true) => EVENTS.iter().chain(&OF_OVN_KUBERNETES).collect(),
        (false, false) => EVENTS.iter().chain(&OF_IMITATION).collect(),
    };
    let known: Vec<&str> = events.iter().map(|event| event.0).collect();
    if let Some(name) = names.iter().find(|name| !known.contains(&name.as_str())) {
        bail!(
            "--events {name}: no such event in this lab; the events are {}",
            known.join(", ")
        );
    }
    let is_named = |event: &str| names.is_empty() || names.iter().any(|name| name == event);
    let switches = of_users || SWITCHES.into_iter().any(is_named);
    events.retain(|(name, ..)| is_named(name) || (switches && SWITCHES.contains(name)));
    Ok(events)
}

/// The selected events on one node or on all; `false` if one of them fails. `of_users`: those of user-defined networks.
pub(super) fn demonstrate(lab: &Lab, node: &Node, of_users: bool, wanted: &Wanted) -> Result<bool> {
    if !lab.is_steered() {
        bail!("this scenario needs a no-overlay lab started with --adopt or --ovn-kubernetes");
    }
    if of_users && users::over_tunnels(lab).is_empty() {
        bail!(
            "this scenario needs a user-defined network over Geneve; start the lab with --network red=geneve:10.150.0.0/16/24"
        );
    }
    let mut events = select(lab.ovn_kubernetes.is_some(), of_users, &wanted.events)?;
    events.retain(|event| event.0 != "no-tunnel" || !users::no_tunnel::all(lab).is_empty());
    // Only a tunnel can keep these events from interrupting traffic.
    let mut members = networks::members(lab);
    members.retain(|network| network.name == networks::DEFAULT || network.has_tunnels);
    let ways = &ways(&members);
    serve(ways)?;
    let traffic = Traffic {
        lab,
        ways,
        state_only: wanted.state_only,
    };
    let mut good = true;
    for (name, text, event) in events {
        let before = ROWS_STAY
            .contains(name)
            .then(|| steering_rows(lab))
            .transpose()?;
        let mut outcome = traffic.measure(name, text, HITLESS, || event(lab, node))?;
        if let Some(before) = before {
            let after = steering_rows(lab)?;
            outcome.detail("rows_kept", before.len().into());
            if before.is_empty() || before != after {
                outcome.fail(
                    "rows-changed",
                    format!("steering rows changed from {before:?} to {after:?}"),
                );
            }
        }
        good &= outcome.report();
        if of_users || *name != "rollback" {
            steered(lab)?;
        }
    }
    Ok(good)
}

/// The steering policies and their address sets on all nodes. Each has its `_version`, which changes at every write.
fn steering_rows(lab: &Lab) -> Result<Vec<String>> {
    let query = json!([
        "OVN_Northbound",
        {"op": "select", "table": "Logical_Router_Policy", "where": [["priority", ">=", 1010], ["priority", "<=", 1011]], "columns": ["_version", "match"]},
        {"op": "select", "table": "Address_Set", "where": [], "columns": ["_version", "name"]},
    ]);
    let mut all = Vec::new();
    for Node { name, .. } in &lab.nodes {
        let socket = format!("unix:{}", text(&lab.ovs_dir(name).join("ovnnb_db.sock")));
        let answer = tool("ovsdb-client")
            .args(["query", &socket, &query.to_string()])
            .run()?;
        let tables: Vec<Value> = serde_json::from_str(&answer).context("ovsdb-client's answer")?;
        let rows = tables
            .iter()
            .filter_map(|table| table.get("rows")?.as_array())
            .flatten();
        let ours = rows.map(Value::to_string).filter(|row| {
            row.contains("noverlay_routed_default_") || row.contains("noverlay_direct_default_")
        });
        all.extend(ours.map(|row| format!("{name}: {row}")));
    }
    all.sort();
    Ok(all)
}

/// Configures all daemons with a transport and waits until every node has followed.
fn all(lab: &Lab, transport: &str) -> Result<()> {
    let other = Lab {
        adopted: Some(transport.to_owned()),
        ..lab.clone()
    };
    follow(&other)
}

pub(super) fn steered(lab: &Lab) -> Result<()> {
    wait_for_no_overlay(lab)
}

fn one_by_one(lab: &Lab, _: &Node) -> Result<()> {
    let back = Lab {
        adopted: Some("geneve".to_owned()),
        ..lab.clone()
    };
    for node in &lab.nodes {
        configure_node_agent(&back, node)?;
        wait("the node has not rolled back to Geneve", || {
            is_back(lab, node)
        })?;
    }
    // One node is steered, then two, then three: each to those before it, and they to it.
    let families = lab.values.families().len();
    for (before, node) in lab.nodes.iter().enumerate() {
        configure_node_agent(lab, node)?;
        for Node { name, .. } in lab.nodes.iter().take(before + 1) {
            wait(
                &format!("{name} does not steer traffic to {before} other nodes"),
                || {
                    let policies = rows(lab, name, "logical_router_policy", &["priority=1010"])?;
                    Ok(!policies.is_empty()
                        && crate::beside::steered(lab, name)?.len() == before * families)
                },
            )?;
        }
    }
    steered(lab)
}

fn flows(lab: &Lab, _: &Node) -> Result<()> {
    for _ in 0..10 {
        for replaced in each(&lab.nodes, |node| replace_flows(lab, &node.name)) {
            replaced?;
        }
        std::thread::sleep(Duration::from_millis(300));
    }
    Ok(())
}

fn syncs(lab: &Lab, _: &Node) -> Result<()> {
    for _ in 0..10 {
        let written = each(&lab.nodes, |node| player::sync(lab, &node.name));
        written.into_iter().collect::<Result<()>>()?;
        std::thread::sleep(Duration::from_millis(300));
    }
    Ok(())
}

fn restart(lab: &Lab, _: &Node) -> Result<()> {
    let started = each(&lab.nodes, |node| {
        let before = player::done(lab, &node.name)?.starts;
        player::spoil(lab, &node.name)?;
        let record = process::record(lab, &node.name, KEEPER)?;
        process::stop(lab, &node.name, KEEPER, Signal::SIGKILL)?;
        process::start(lab, record.start, record.restarts)?;
        wait("the simulator has not finished starting", || {
            Ok(player::done(lab, &node.name)?.starts > before)
        })
    });
    started.into_iter().collect()
}

fn start_again(lab: &Lab, signal: Signal) -> Result<()> {
    let started = each(&lab.nodes, |node| {
        let record = process::record(lab, &node.name, ovn_kubernetes::NODE)?;
        process::stop(lab, &node.name, ovn_kubernetes::NODE, signal)?;
        // It writes this again when it starts.
        player::spoil(lab, &node.name)?;
        let started = process::start(lab, record.start, record.restarts)?;
        wait("OVN-Kubernetes has not written its gateway rows", || {
            Ok(!player::is_spoiled(lab, &node.name)?)
        })?;
        std::thread::sleep(STARTED);
        if !started.alive() {
            bail!("{}: OVN-Kubernetes exited", node.name);
        }
        Ok(())
    });
    started.into_iter().collect::<Result<()>>()?;
    steered(lab)
}

fn anew(lab: &Lab, _: &Node) -> Result<()> {
    let mut chance = Chance::told();
    for _ in 0..20 {
        std::thread::sleep(Duration::from_millis(chance.below(500)));
        player::make_translations_anew(lab, &chance.node(lab)?.name)?;
    }
    Ok(())
}

/// Whether nothing of ours leads anywhere while OVN-Kubernetes routes, and it is said why.
fn given_way(lab: &Lab, node: &Node, stays: bool, rest: Duration) -> Result<()> {
    if !stays {
        std::thread::sleep(rest);
        return Ok(());
    }
    wait("the node has not yielded to OVN-Kubernetes", || {
        is_back(lab, node)
    })?;
    let path = format!("/apis/noverlay.io/v1alpha1/noderoutes/{}", node.name);
    wait("NodeRoutes does not report OvnKubernetesRoutes", || {
        Ok(get(lab, &path)?.to_string().contains("OvnKubernetesRoutes"))
    })?;
    std::thread::sleep(rest);
    if !is_back(lab, node)? {
        bail!(
            "{}: noverlay still steers traffic while OVN-Kubernetes routes the network",
            node.name
        );
    }
    Ok(())
}

/// While OVN-Kubernetes routes the network, nothing of ours leads pods' packets; what it lasted less than a minute we take back by
/// ourselves. Its rows, and what else there is of others, are as they were found afterwards.
fn two_writers(lab: &Lab, _: &Node) -> Result<()> {
    let mut chance = Chance::told();
    for turn in 0..6 {
        let node = chance.node(lab)?;
        // Each function at least once, whatever the seed.
        if turn == 1 || (turn > 1 && chance.below(2) == 0) {
            steered(lab)?;
            advertised_by_others(lab, node, Duration::from_millis(chance.below(4000)))?;
            continue;
        }
        // The first one is seen to give way, whatever the seed.
        let stays = turn == 0 || chance.below(3) > 0;
        if stays {
            steered(lab)?;
        }
        let rest = Duration::from_millis(chance.below(4000));
        let began = player::route_itself(lab, &node.name, true);
        let given = began.and_then(|()| given_way(lab, node, stays, rest));
        // Also where something went wrong meanwhile.
        player::route_itself(lab, &node.name, false)?;
        given?;
    }
    steered(lab)?;
    for node in &lab.nodes {
        let strangers = found::strangers(&found::difference(lab, node)?);
        if !strangers.is_empty() {
            bail!(
                "{}: not in its original state: {}",
                node.name,
                strangers.join(" | ")
            );
        }
    }
    Ok(())
}

pub(super) fn still(lab: &Lab, seconds: u64) -> Result<()> {
    let signal = |signal: Signal| {
        for node in &lab.nodes {
            process::send(&process::record(lab, &node.name, "node-agent")?, signal)?;
        }
        Ok(())
    };
    signal(Signal::SIGSTOP)?;
    std::thread::sleep(Duration::from_secs(seconds));
    signal(Signal::SIGCONT)
}

fn address(lab: &Lab, node: &Node) -> Result<()> {
    let ip = |verb: &str| {
        tool("ip")
            .args(["address", verb, "198.18.0.7/32", "dev", "br-ex"])
            .inside(&lab.namespace(&node.name))
            .run()
    };
    ip("add")?;
    std::thread::sleep(Duration::from_secs(2));
    ip("del")?;
    std::thread::sleep(Duration::from_secs(2));
    Ok(())
}

/// Deletes the steering policy of each path in use, one after the other.
fn policies(lab: &Lab, node: &Node) -> Result<()> {
    if Steering::read(lab, &node.name, DEFAULT)?.has_direct_path() {
        by_hand(lab, node, "logical_router_policy", "priority=1011")?;
    }
    if lab.outward.path.as_deref() == Some("direct") {
        return Ok(());
    }
    by_hand(lab, node, "logical_router_policy", "priority=1010")
}

/// Takes a row away and waits until there is another one.
fn by_hand(lab: &Lab, node: &Node, table: &str, condition: &str) -> Result<()> {
    let found = || -> Result<Vec<String>> {
        let rows = rows(lab, &node.name, table, &[condition])?;
        Ok(rows.iter().map(|row| word(row, "_uuid")).collect())
    };
    let before = found()?;
    if before.is_empty() {
        bail!("{}: no row of {table} has {condition}", node.name);
    }
    for uuid in &before {
        match table {
            "logical_router_policy" => {
                let words = [
                    "remove",
                    "logical_router",
                    "ovn_cluster_router",
                    "policies",
                    uuid,
                ];
                nbctl(lab, &node.name).args(words).run()?;
            }
            _ => drop(
                nbctl(lab, &node.name)
                    .args(["destroy", table, uuid])
                    .run()?,
            ),
        }
    }
    wait("the node-agent has not restored what was deleted", || {
        let now = found()?;
        Ok(now.len() == before.len() && now.iter().all(|uuid| !before.contains(uuid)))
    })
}

fn inside(lab: &Lab, node: &Node, words: &str) -> Result<String> {
    let (program, arguments) = words
        .split_once(' ')
        .context("a program and its arguments")?;
    tool(program)
        .words(arguments)
        .inside(&lab.namespace(&node.name))
        .run()
}

fn rule(lab: &Lab, node: &Node) -> Result<()> {
    let has_ipv4 = lab.values.families().contains(&Family::V4);
    let ip = if has_ipv4 { "ip -4" } else { "ip -6" };
    inside(lab, node, &format!("{ip} rule del preference 2898"))?;
    wait("the node-agent has not restored what was deleted", || {
        Ok(inside(lab, node, &format!("{ip} rule show"))?.contains("2898:"))
    })
}

/// As by a service that loads its own rules (`flush ruleset`). Ours alone is not deleted here: until it is back, a moment later, OVN-Kubernetes'
/// own chain translates what comes for pods, and a connection of which it has seen a packet is lost.
fn filter(lab: &Lab, node: &Node) -> Result<()> {
    let listing = inside(lab, node, "nft -s list ruleset inet")?;
    let (_, others) = found::split_table(&listing);
    inside(lab, node, "nft flush ruleset inet")?;
    wait("the node-agent has not restored what was deleted", || {
        Ok(inside(lab, node, "nft list tables")?.contains("table inet noverlay"))
    })?;
    let nft = tool("nft").words("-f -").input(others);
    nft.inside(&lab.namespace(&node.name)).run().map(drop)
}

/// As before maintenance: first the tunnels, then FRR may end.
fn drain(lab: &Lab, node: &Node) -> Result<()> {
    let name = &node.name;
    kubectl(lab)
        .args(["annotate", "node", name, "noverlay.io/drain=maintenance"])
        .run()?;
    kubectl(lab).args(["cordon", name]).run()?;
    wait("the node has not rolled back to Geneve", || {
        is_back(lab, node)
    })?;
    let record = process::record(lab, name, "bgpd")?;
    process::stop(lab, name, "bgpd", Signal::SIGKILL)?;
    std::thread::sleep(Duration::from_secs(3));
    process::start(lab, record.start, record.restarts)?;
    kubectl(lab).args(["uncordon", name]).run()?;
    kubectl(lab)
        .args(["annotate", "node", name, "noverlay.io/drain-"])
        .run()?;
    steered(lab)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(of_users: bool, names: &[&str]) -> Result<Vec<&'static str>> {
        let names: Vec<String> = names.iter().map(ToString::to_string).collect();
        Ok(select(false, of_users, &names)?
            .iter()
            .map(|event| event.0)
            .collect())
    }

    #[test]
    fn a_selection_leaves_the_lab_in_the_transport_that_it_started_in() {
        assert_eq!(selected(false, &[]).unwrap().len(), 20);
        assert_eq!(selected(false, &["drain"]).unwrap(), ["drain"]);
        assert_eq!(
            selected(false, &["drain", "rollback"]).unwrap(),
            ["rollback", "migrate", "drain"]
        );
        assert_eq!(
            selected(true, &["agents-killed"]).unwrap(),
            ["migrate", "agents-killed", "rollback"]
        );
    }

    #[test]
    fn an_event_that_this_lab_cannot_have_is_rejected() {
        let error = selected(false, &["ovnkube-killed"]).unwrap_err();
        assert!(error.to_string().contains("ovnkube-killed"), "{error}");
    }
}
