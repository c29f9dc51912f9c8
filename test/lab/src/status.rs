//! What a lab looks like right now, as a table.
//!
//! In: a running lab. Out: a line per node with sessions, routes at each layer and the
//! pod; `false` where a daemon has died or something is missing.

use std::time::Duration;

use anyhow::Result;
use serde_json::{Map, Value, json};

use crate::beside::steered;
use crate::look::{frr_routes, imported, kernel_routes, sessions};
use crate::objects::{frr_node_states, reflectors};
use crate::process::records;
use crate::racks::routes::have_next_hops;
use crate::run::{each, tell, until};
use crate::state::{Lab, Node};
use crate::{report, supervisor};

const HEADINGS: [&str; 8] = [
    "NODE",
    "ADDRESS",
    "SESSIONS",
    "FRR",
    "KERNEL",
    "OVN",
    "POD",
    "FRRNODESTATE",
];

/// One node's cells, and whether the node is healthy.
type Line = (Vec<String>, bool);

fn lines(lab: &Lab) -> Vec<Line> {
    let states = frr_node_states(lab).unwrap_or_default();
    let state = |node: &Node| {
        states
            .get(&node.name)
            .cloned()
            .unwrap_or_else(|| "(none)".to_owned())
    };
    let reflecting = reflectors(lab).unwrap_or_default();
    each(&lab.nodes, |node| line(lab, node, state(node), &reflecting))
}

/// Waits until all nodes are healthy, unless the lab cannot become healthy by waiting.
pub(crate) fn settle(lab: &Lab, limit: Duration) {
    let lacks_a_pod = lab.nodes.iter().any(|node| lab.pod(&node.name).is_none());
    if lab.without.is_some() || lacks_a_pod {
        return;
    }
    until(limit, Duration::from_millis(300), || {
        let has_died = !supervisor::deaths(&lab.name).is_empty();
        (has_died || lines(lab).iter().all(|(_, good)| *good)).then_some(())
    });
}

/// Prints the table; says whether everything is as it should be.
pub(crate) fn print(lab: &Lab) -> Result<bool> {
    let lines = lines(lab);
    let mut table = vec![HEADINGS.map(str::to_owned).to_vec()];
    table.extend(lines.iter().map(|(cells, _)| cells.clone()));
    tell(aligned(&table).trim_end());
    for (node, (cells, good)) in lab.nodes.iter().zip(&lines) {
        let columns = HEADINGS.iter().zip(cells).skip(1);
        let details: Map<String, Value> = columns
            .map(|(heading, cell)| (heading.to_lowercase(), json!(cell)))
            .collect();
        report::emit(
            "node",
            &node.name,
            json!({"result": report::result(*good), "details": details}),
        );
    }
    if lab.frr_k8s.is_some() {
        tell(lab.applier_note().trim_start_matches(", "));
    }
    let mut good = lines.iter().all(|(_, good)| *good);
    good &= !supervisor::report_deaths(&lab.name);
    for record in records(&lab.dir())
        .iter()
        .filter(|record| !record.at_work())
    {
        let (name, node) = (&record.start.name, &record.start.node);
        tell(&format!("{name} on {node} is stopped or frozen"));
        report::emit(
            "daemon",
            name,
            json!({"result": "failed", "details": {"node": node}}),
        );
        good = false;
    }
    if supervisor::running(&lab.name).is_none() {
        tell("the lab's supervisor is not running");
        report::emit("daemon", "supervisor", json!({"result": "failed"}));
        good = false;
    }
    report::emit("summary", "status", json!({"result": report::result(good)}));
    Ok(good)
}

fn expected_sessions(lab: &Lab, node: &Node, reflecting: &[String]) -> usize {
    let families = lab.values.families().len();
    if lab.values.layout.dual_homed {
        2
    } else if lab.peers_with_leaves() {
        families
    } else if reflecting.is_empty() || reflecting.contains(&node.name) {
        lab.nodes.len().saturating_sub(1) * families
    } else {
        reflecting.len() * families
    }
}

/// The routes to other nodes' no-overlay user-defined networks in the default VRF. With racks, they are not counted.
fn user_network_routes(lab: &Lab) -> usize {
    let networks = lab.networks.iter();
    let routed = networks.filter(|network| {
        network.way == crate::networks::Way::Routed && !lab.values.layout.has_racks()
    });
    let subnets: usize = routed.map(|network| network.ranges.len()).sum();
    subnets * lab.nodes.len().saturating_sub(1)
}

fn line(lab: &Lab, node: &Node, state: String, reflecting: &[String]) -> Line {
    let families = lab.values.families().len();
    let others = lab.nodes.len().saturating_sub(1) * families;
    let peers = expected_sessions(lab, node, reflecting);
    // Beside other routers there may be more routes than those to pods, and several to one.
    let more = lab.example.is_some();
    // An overlay needs no routes; sessions are there for networks of users beside it.
    let (others, peers) = match lab.is_tunneled() {
        true if lab.networks.is_empty() && !lab.peers_with_leaves() => (0, 0),
        true => (0, peers),
        false => (others, peers),
    };
    let of = |expected: usize, seen: Result<usize>| match seen {
        Ok(seen) if more => (format!("{seen}/{expected}"), seen >= expected),
        Ok(seen) => (format!("{seen}/{expected}"), seen == expected),
        Err(_) => ("?".to_owned(), false),
    };
    let count = |seen| of(others, seen);
    let all = sessions(lab, &node.name);
    let peers = match &all {
        Ok(all) if more => all.len().max(1),
        _ => peers,
    };
    let established = all.map(|all| {
        all.values()
            .filter(|session| session.state == "Established")
            .count()
    });
    let (up, up_good) = of(peers, established);
    let remote = others + user_network_routes(lab);
    let (frr, frr_good) = of(
        remote,
        frr_routes(lab, &node.name).map(|routes| routes.len()),
    );
    let (kernel, kernel_good) = of(
        remote,
        kernel_routes(lab, &node.name).map(|routes| routes.len()),
    );
    let kernel_good =
        kernel_good && (!lab.values.layout.dual_homed || have_next_hops(lab, &node.name, 2));
    let (ovn, ovn_good) = count(ways(lab, &node.name));
    let pod = lab.pod(&node.name);
    let good =
        up_good && frr_good && kernel_good && ovn_good && pod.is_some() && state == "success";
    // A refusal of FRR may name a line for each neighbor; the object has it whole.
    let state = if state.chars().count() > 100 {
        format!("{}...", state.chars().take(97).collect::<String>())
    } else {
        state
    };
    let pod = pod.map_or_else(|| "(none)".to_owned(), |pod| pod.shown());
    let addresses = lab.addresses(node).into_iter();
    let addresses: Vec<String> = addresses.map(|address| address.to_string()).collect();
    let address = addresses.join(" ");
    (
        vec![node.name.clone(), address, up, frr, kernel, ovn, pod, state],
        good,
    )
}

/// How many ways to other nodes' pods OVN has: imported routes, or subnets that are led past tunnels.
fn ways(lab: &Lab, node: &str) -> Result<usize> {
    if lab.is_steered() {
        steered(lab, node).map(|subnets| subnets.len())
    } else {
        imported(lab, node).map(|routes| routes.len())
    }
}

/// Columns as wide as their widest cell.
pub(crate) fn aligned(table: &[Vec<String>]) -> String {
    let width = |column: usize| {
        table
            .iter()
            .filter_map(|row| row.get(column))
            .map(|cell| cell.chars().count())
            .max()
            .unwrap_or(0)
    };
    let mut out = String::new();
    for row in table {
        let cells = row.iter().enumerate();
        let line: String = cells
            .map(|(i, cell)| format!("{cell:<w$}   ", w = width(i)))
            .collect();
        out.push_str(line.trim_end());
        out.push('\n');
    }
    out
}
