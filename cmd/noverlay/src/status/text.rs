//! `noverlay status` as text: the verdict line, the findings, and the tables.
//! In: a view. Out: text that is safe to print on a terminal.
//! Invariant: a stale value is `?`, and no value is cut off.
//! Not here: the tables of networks and RouteAdvertisements (`table`).

use std::collections::{BTreeMap, BTreeSet};

use api::node_routes::MODE_ADOPT;
use api::reports::USERSPACE_DATAPATH;

use super::escape;
use super::table::{NODE_COLUMNS, add_row, applies, known, node_cells, table, trim_lines};
use super::view::{NetworkView, NodeView, PathCounts, View};
use crate::diagnosis::{Finding, NodeState, State, Verdict};
use crate::facts::paths;
use crate::output::{Color, Tone};

/// How many findings are printed without `-o wide`.
const SHOWN: usize = 10;

pub(super) fn render(view: &View<'_>, is_wide: bool, color: Color) -> String {
    let limit = if is_wide { usize::MAX } else { SHOWN };
    let mut text = verdict_line(&view.verdict, color) + "\n";
    text.extend(
        view.encryption
            .map(|own| format!("encryption: {}\n", escape::cell(&own.message))),
    );
    text.extend(userspace(&view.nodes));
    text.push_str(&findings(&view.verdict.findings, limit));
    let is_complete = is_wide || view.is_single;
    text.push_str(&nodes(&view.nodes, is_complete, color));
    if !is_complete {
        text.push_str(&ages(&view.nodes));
    }
    text.push_str(&details(view, limit, is_complete));
    if is_complete {
        text.push_str(&node_networks(&view.nodes));
    }
    if view.is_single {
        for is_used in view.nodes.iter().filter_map(|node| node.pod_bypass) {
            let state = if is_used {
                "in use"
            } else {
                "configured, but not in use"
            };
            text.push_str(&format!("\nconntrack bypass: {state}\n"));
        }
        for node in &view.nodes {
            for (name, path) in [
                ("connection cache", &node.connection_cache),
                ("fast path", &node.fast_path),
            ] {
                text.extend(path.iter().map(|path| {
                    let state = if path.in_use { "" } else { "not in use: " };
                    format!(
                        "\n{name}: {state}{}\n",
                        crate::output::printable(path.message)
                    )
                }));
            }
        }
        text.push_str(&peers(&view.nodes));
    } else {
        text.push_str(&view.report.cluster_tables());
    }
    trim_lines(&text)
}

/// A node without the kernel module falls back to the userspace datapath by itself.
fn userspace(nodes: &[NodeView<'_>]) -> Option<String> {
    let is_userspace = |node: &&NodeView<'_>| {
        (node.connection_cache.as_ref()).is_some_and(|cache| cache.reason == USERSPACE_DATAPATH)
    };
    let names = Vec::from_iter(
        nodes
            .iter()
            .filter(is_userspace)
            .map(|node| &node.line.name),
    );
    let first = escape::cell(names.first()?);
    let others = match names.len() - 1 {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    Some(format!(
        "datapath: slow on {first}{others}, where Open vSwitch runs in userspace; load the kernel module openvswitch and restart its pod\n"
    ))
}

pub(super) fn verdict_line(verdict: &Verdict, color: Color) -> String {
    let tone = match verdict.state {
        State::Healthy => Tone::Good,
        State::Degraded | State::Unknown => Tone::Warning,
        State::Broken => Tone::Bad,
    };
    let state = color.paint(tone, &format!("{:?}", verdict.state));
    format!("{state}: {}", escape::cell(&verdict.message))
}

/// Consecutive findings with the same cause share their fix.
fn findings(all: &[Finding], limit: usize) -> String {
    let (shown, hidden) = all.split_at(limit.min(all.len()));
    let mut text = String::new();
    for group in shown.chunk_by(|a, b| a.cause == b.cause) {
        text.push('\n');
        for finding in group {
            let nodes: Vec<&str> = finding.nodes().collect();
            let colon = if nodes.is_empty() { "" } else { ": " };
            let (place, Finding { cause, message, .. }) = (nodes.join(" and "), finding);
            let message = super::repeats::fold(message);
            text.push_str(&escape::line(&format!("{place}{colon}{cause}: {message}")));
            let network = finding.network.as_ref().filter(|name| *name != "default");
            text.extend(network.map(|name| escape::line(&format!("  network: {name}"))));
        }
        if let Some(Finding { fix, docs, .. }) = group.first() {
            text.push_str(&format!("  fix: {fix}\n  see: {docs}\n"));
        }
    }
    if !hidden.is_empty() {
        text.push_str(&format!(
            "and {} more; use -o wide to show all\n",
            hidden.len()
        ));
    }
    text
}

fn nodes(nodes: &[NodeView<'_>], is_wide: bool, color: Color) -> String {
    let has_paths = is_wide || nodes.iter().any(|node| node.mode == Some(MODE_ADOPT));
    let mut header = NODE_COLUMNS.to_vec();
    header.extend(has_paths.then_some("PATHS"));
    if is_wide {
        header.extend([
            "UNREACHABLE",
            "BFD-DOWN",
            "AGE",
            "FRR-AGE",
            "MODE",
            "VERSION",
        ]);
    }
    header.push("STATE");
    let mut rows = table(&header);
    for node in nodes {
        let mut cells = node_cells(node.line, !node.sessions_stale, !node.routes_stale);
        cells.extend(has_paths.then(|| paths_cell(&node.networks)));
        if is_wide {
            cells.extend([
                known(total(&node.networks, |network| network.unreachable)),
                known(node.bfd_down),
                age(node.report_age_seconds),
                age(node.frr_report_age_seconds),
                known(node.mode),
                known(node.version),
            ]);
        }
        let cells = cells.iter().map(|cell| escape::cell(cell));
        rows.add_row(cells.chain([state(node.state, color)]));
    }
    format!("\n{rows}\n")
}

fn state(state: NodeState, color: Color) -> String {
    match state {
        NodeState::Healthy => color.paint(Tone::Good, "ok"),
        NodeState::Affected => color.paint(Tone::Warning, "affected"),
        NodeState::Unknown => color.paint(Tone::Warning, "unknown"),
        NodeState::Excluded => "excluded".to_owned(),
        NodeState::AtFault => color.paint(Tone::Bad, "NOT OK"),
    }
}

/// The age of each stale report, and of the oldest one among the others.
fn ages(nodes: &[NodeView<'_>]) -> String {
    let (mut text, mut oldest) = (String::new(), None);
    for node in nodes {
        let reports = [
            ("routes", node.report_age_seconds, node.is_silent),
            ("sessions", node.frr_report_age_seconds, node.sessions_stale),
        ];
        let mut stale = Vec::new();
        for (what, seconds, is_stale) in reports {
            match (is_stale, seconds) {
                (false, _) => oldest = oldest.max(seconds),
                (true, None) => stale.push(format!("{what} at an unknown time")),
                (true, Some(_)) => stale.push(format!("{what} {} ago", age(seconds))),
            }
        }
        if !stale.is_empty() {
            let line = format!("{}: last reported {}", node.line.name, stale.join(", "));
            text.push_str(&escape::line(&line));
        }
    }
    let which = if text.is_empty() { "" } else { "other " };
    let oldest = oldest.map(|seconds| seconds.max(1));
    text.extend(oldest.map(|_| format!("the {which}reports are at most {} old\n", age(oldest))));
    text
}

/// As kubectl prints ages.
fn age(seconds: Option<u64>) -> String {
    known(seconds.map(|seconds| match seconds {
        0..120 => format!("{seconds}s"),
        120..7_200 => format!("{}m", seconds / 60),
        7_200..172_800 => format!("{}h", seconds / 3_600),
        _ => format!("{}d", seconds / 86_400),
    }))
}

/// The sum over the networks that have the number, if there are any.
fn total(
    networks: &[NetworkView<'_>],
    number: impl Fn(&NetworkView<'_>) -> Option<i32>,
) -> Option<i32> {
    let numbers = networks.iter().filter_map(number);
    numbers.reduce(i32::saturating_add)
}

/// Such as `direct=3,tunnel=1`.
fn paths_cell(networks: &[NetworkView<'_>]) -> String {
    let sum = |count: fn(PathCounts) -> i32| total(networks, |n| n.paths.map(count));
    let counts = [
        ("direct", sum(|paths| paths.direct)),
        ("host", sum(|paths| paths.host)),
        ("tunnel", sum(|paths| paths.tunnel)),
    ];
    let mut used = Vec::new();
    for (path, count) in counts {
        match count {
            None => return "?".to_owned(),
            Some(0) => {}
            Some(count) => used.push(format!("{path}={count}")),
        }
    }
    applies((!used.is_empty()).then(|| used.join(",")))
}

/// The nodes' own words, except for stale ones and those that a finding repeats.
/// Without `is_complete`, what the findings explain is left out too.
fn details(view: &View<'_>, limit: usize, is_complete: bool) -> String {
    let mut shown: BTreeMap<&str, Vec<&Finding>> = BTreeMap::new();
    for finding in view.verdict.findings.iter().take(limit) {
        for node in finding.nodes() {
            shown.entry(node).or_default().push(finding);
        }
    }
    let is_listed = |node: &&NodeView<'_>| {
        !node.is_silent
            && node.state != NodeState::Excluded
            && (is_complete || node.state != NodeState::Affected)
    };
    let mut text = String::new();
    for node in view.nodes.iter().filter(is_listed) {
        let line = node.line;
        let missing = line.missing.iter().filter(|_| !node.routes_stale);
        let mut details: Vec<&String> = missing.chain(&line.problems).chain(&line.notes).collect();
        for Finding { cause, message, .. } in shown.remove(line.name.as_str()).unwrap_or_default() {
            let prefix = format!("{cause}: ");
            let quoted = format!("{prefix}{message}");
            // A finding that quotes one network's condition does not speak for the others.
            let is_summary = !line.problems.contains(&quoted);
            let is_explained =
                |text: &str| paths::is_count(text) || (is_summary && text.starts_with(&prefix));
            details.retain(|text| ![message, &quoted].contains(text));
            details.retain(|text| is_complete || !is_explained(text));
        }
        let mut seen = BTreeSet::new();
        for detail in details.into_iter().filter(|detail| seen.insert(*detail)) {
            text.push_str(&escape::line(&format!("{}: {detail}", line.name)));
        }
    }
    text
}

fn node_networks(nodes: &[NodeView<'_>]) -> String {
    let mut rows = table(&[
        "NODE",
        "NETWORK",
        "EXPECTED",
        "KERNEL",
        "OVN",
        "PATHS",
        "UNREACHABLE",
        "UNREACHABLE-NODES",
    ]);
    for node in nodes {
        for network in &node.networks {
            let cells = [
                node.line.name.clone(),
                network.name.to_owned(),
                known(network.expected),
                known(network.in_kernel),
                known(network.in_ovn),
                paths_cell(std::slice::from_ref(network)),
                known(network.unreachable),
                network.unreachable_nodes.join(","),
            ];
            add_row(&mut rows, &cells);
        }
    }
    format!("\n{rows}\n")
}

fn peers(nodes: &[NodeView<'_>]) -> String {
    let mut rows = table(&["PEER", "NODE", "VRF", "BGP", "BFD"]);
    let mut notes = String::new();
    for peer in nodes.iter().flat_map(|node| node.peers.iter().flatten()) {
        let cells = [
            api::reports::peer_address(peer.address)
                .map_or_else(|| peer.address.to_owned(), |ip| ip.to_string()),
            applies(peer.node),
            applies(peer.vrf),
            known(peer.bgp),
            known(peer.bfd),
        ];
        add_row(&mut rows, &cells);
        let [address, ..] = &cells;
        notes.extend(
            peer.evidence
                .iter()
                .map(|text| escape::line(&format!("{address}: {text}"))),
        );
    }
    format!("\n{rows}\n{notes}")
}
